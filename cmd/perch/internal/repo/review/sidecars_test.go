package review

import (
	"slices"
	"strings"
	"testing"
)

func TestEngine_WarnsAboutSettingsThatReachASidecar(t *testing.T) {
	const (
		warning    = "reaches the container shipper instead of etcd"
		addSidecar = "- patch: '{apiVersion: v1, kind: Pod, metadata: {name: etcd, namespace: kube-system}, spec: {containers: " +
			"[{name: shipper, image: shipper, command: [ship, --v=2], startupProbe: {exec: {command: [ready]}}}]}}'\n"
		pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {containers: [{name: etcd, image: 'registry.k8s.io/etcd:3.7.0-0', " +
			"command: [etcd, --initial-cluster-state=existing], startupProbe: {exec: {command: [ready]}}}]}\n"
	)
	patch := func(operations string) string { return "- {target: {name: etcd}, patch: '[" + operations + "]'}\n" }
	addFlag := func(flag string) string { return "{op: add, path: /spec/containers/0/command/-, value: " + flag + "}" }
	probe := patch("{op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}")
	for name, c := range map[string]struct{ patches, want string }{
		"a flag":                       {addSidecar + patch(addFlag("--log-level=warn")), warning},
		"a flag that etcd already has": {addSidecar + patch(addFlag("--initial-cluster-state=existing")), warning},
		"a probe":                      {addSidecar + probe, warning},
		"the sidecar comes later":      {patch(addFlag("--initial-cluster-state=existing")) + probe + addSidecar, ""},
		"the sidecar has its own copy": {patch(addFlag("--v=2")) + addSidecar, ""},
		"the patch names the sidecar":  {addSidecar + patch("{op: test, path: /spec/containers/0/name, value: shipper}, "+addFlag("--all")), ""},
	} {
		t.Run(name, func(t *testing.T) {
			report := reviewFiles(t, Options{}, nil, newFiles(oneNode, map[string]string{
				"a/kustomization.yaml":         "resources: [etcd.yaml]\ncomponents: [../component]\n",
				"a/etcd.yaml":                  pod,
				"component/kustomization.yaml": "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\npatches:\n" + c.patches,
			}))
			expectFinding(t, report.Errors, "")
			isElsewhere := func(f Finding) bool { return !strings.HasPrefix(f.File, "component/") }
			expectFinding(t, slices.DeleteFunc(report.Warnings, isElsewhere), c.want)
		})
	}
}
