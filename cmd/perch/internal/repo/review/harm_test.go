package review

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEngine_RefusesKnownHarm(t *testing.T) {
	const reason = "contains another flag"
	const override = "\noverrides: [{guard: FoldedFlag, of: kube-system/kube-apiserver with another flag inside --a}]"
	newFleet := func(overrides string, flags ...string) fs.FS {
		return newTree(oneNode+overrides, newPod("kube-apiserver", "v1.37.2", flags...))
	}
	good, harmful := newFleet("", "--a=b"), newFleet("", "--a=b - --c")

	t.Run("the commit that introduces it is refused, without a second message", func(t *testing.T) {
		report := reviewFiles(t, Options{}, good, harmful)
		expectFinding(t, report.Refusals, `{guard: FoldedFlag, of: "kube-system/kube-apiserver with another flag inside --a"}`)
		expectFinding(t, filterFindings(report.Warnings, reason), "")
	})
	t.Run("the override lets it through", func(t *testing.T) {
		report := reviewFiles(t, Options{}, good, newFleet(override, "--a=b - --c"))
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Overridden, reason)
	})
	for name, before := range map[string]fs.FS{"a new repository": nil, "the next commit": harmful} {
		t.Run(name+" only gets a warning", func(t *testing.T) {
			report := reviewFiles(t, Options{}, before, newFleet("", "--a=b - --c", "--v=2"))
			expectFinding(t, report.Refusals, "")
			expectFinding(t, report.Warnings, reason)
		})
	}
}

func TestEngine_KeepsEtcdHostsFromStartingEmpty(t *testing.T) {
	const fleet = "overlays: [{path: a, nodeNames: [etcd-1]}, {path: b, nodeNames: [cp-1]}]\nnodes: [{name: etcd-1}, {name: cp-1}]"
	for name, c := range map[string]struct{ servers, want string }{
		"the API server lists several members": {"https://10.0.0.1:2379 https://10.0.0.2:2379", "EmptyEtcdMember"},
		"the API server lists one member":      {"https://10.0.0.1:2379", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var serverFlags []string
			for server := range strings.FieldsSeq(c.servers) {
				serverFlags = append(serverFlags, "--etcd-servers="+server)
			}
			newFleet := func(state string) fs.FS {
				member := newPod("etcd", "3.6.16", "--advertise-client-urls=https://10.0.0.1:2379", "--initial-cluster-state="+state)
				tree := newTree(fleet, member).(fstest.MapFS)
				tree["b/kustomization.yaml"] = &fstest.MapFile{Data: []byte("resources: [pod.yaml]\n")}
				tree["b/pod.yaml"] = &fstest.MapFile{Data: []byte(newPod("kube-apiserver", "v1.37.2", serverFlags...))}
				return tree
			}
			report := reviewFiles(t, Options{}, newFleet("existing"), newFleet("new"))
			expectFinding(t, report.Refusals, c.want)
			expectFinding(t, filterFindings(report.Warnings, "starts an empty cluster"), "")
		})
	}
}
