package repocmd

import (
	"maps"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
)

func TestUpgrade_EnablesFastRestarts(t *testing.T) {
	const (
		resources = "resources: [etcd.yaml, api.yaml, scheduler.yaml]\n"
		component = "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\n"
		minor     = "--to v1.37.2"
		enabled   = "also enables components/fast-restarts"
	)
	withProbe := func(name string, flags ...string) string {
		const probe = "    startupProbe: {tcpSocket: {port: 1}, periodSeconds: 10, failureThreshold: 24}\n"
		return strings.Replace(controlPlanePod(name, "v1.36.3", flags...), "    command:", probe+"    command:", 1)
	}
	patch := func(pod, path, value string) string {
		return "patches: [{target: {name: " + pod + "}, patch: '[{op: add, path: /spec/containers/0/" + path + ", value: " + value + "}]'}]\n"
	}
	ownComponent := func(pod, flag string) map[string]string {
		return map[string]string{scaffold.FastRestartsFile: component + patch(pod, "command/-", flag)}
	}
	for name, c := range map[string]struct {
		files      map[string]string
		args, note string
		// wantText and unwantedText refer to the component after the step.
		wantText, unwantedText string
	}{
		"the first step writes a missing component": {args: minor, note: enabled, wantText: "--shutdown-delay-duration=3s"},
		"a single node gets no delay": {args: minor, note: enabled, wantText: "grace-period=2s", unwantedText: "--shutdown-delay-duration",
			files: map[string]string{"perch.yaml": oneOverlay + "nodes: [{name: cp-1}]\n"}},
		"a flag of the repository is kept": {args: minor, note: enabled, wantText: "grace-period=2s", unwantedText: "--shutdown-delay-duration",
			files: map[string]string{"base/api.yaml": withProbe("kube-apiserver", "--shutdown-delay-duration=9s")}},
		"an existing component is kept": {args: minor, note: enabled, wantText: "--profiling", files: ownComponent("kube-apiserver", "--profiling=false")},

		"the user declines":           {args: minor + " --no-fast-restarts"},
		"a patch release is in place": {args: "--to v1.36.4"},
		"so is an unemulated upgrade": {args: minor + " --no-emulation"},
		"a record restarts nothing":   {args: minor + " --record"},
		"a final step cannot roll back": {args: minor, files: map[string]string{
			"base/api.yaml":           strings.Replace(withProbe("kube-apiserver", "--emulated-version=1.36"), "v1.36.3", "v1.37.2", 1),
			"base/kustomization.yaml": "resources: [api.yaml]\n",
		}},
		"the graceful component is in use": {args: minor, files: map[string]string{
			"base/kustomization.yaml":                resources + "components: [../components/graceful]\n",
			"components/graceful/kustomization.yaml": component + patch("kube-apiserver", "command/-", "--shutdown-delay-duration=3s"),
		}},

		"the step leaves the scheduler alone": {args: minor + " --api-servers-first", note: "would also replace Pod kube-system/kube-scheduler"},
		"the component would restart etcd":    {args: minor, note: "would also replace Pod kube-system/etcd", files: ownComponent("etcd", "--log-level=warn")},
		"the component would repeat a flag":   {args: minor, note: "would change or repeat --v", files: ownComponent("kube-apiserver", "--v=4")},
		"an overlay sets a part of a probe": {args: minor, note: "the startup probe would give up sooner", files: map[string]string{
			"a/kustomization.yaml": "resources: [../base]\n" + patch("kube-scheduler", "startupProbe/failureThreshold", "30"),
		}},
		"an overlay sets a short grace period": {args: minor, note: "the grace period would be too short", files: map[string]string{
			"a/kustomization.yaml": "resources: [../base]\n" +
				"patches: [{target: {name: kube-apiserver}, patch: '[{op: add, path: /spec/terminationGracePeriodSeconds, value: 4}]'}]\n",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := map[string]string{
				"perch.yaml":              oneOverlay + "nodes: [{name: cp-1}, {name: cp-2}]\n",
				"a/kustomization.yaml":    "resources: [../base]\n",
				"base/kustomization.yaml": resources,
				"base/etcd.yaml":          controlPlanePod("etcd", "3.6.8-0"),
				"base/api.yaml":           withProbe("kube-apiserver", "--v=2"),
				"base/scheduler.yaml":     withProbe("kube-scheduler", "--kubeconfig=/etc/kubernetes/scheduler.conf"),
			}
			maps.Copy(files, c.files)
			r := newUpgradeRepo(t, files)
			notes := strings.Join(r.step(c.args).Steps[0].Notes, "\n")
			if !strings.Contains(notes, c.note) || (c.note == "" && strings.Contains(notes, "fast-restarts")) {
				t.Errorf("the notes are %q, want %q", notes, c.note)
			}
			if status := r.Git("status", "--short"); status != "" {
				t.Errorf("the printed command has not committed:\n%s", status)
			}
			isEnabled := strings.Contains(r.read("base/kustomization.yaml"), "../components/fast-restarts")
			if isEnabled != (c.note == enabled) {
				t.Fatalf("the base lists the component: %t", isEnabled)
			}
			if !isEnabled {
				return
			}
			text := r.read(scaffold.FastRestartsFile)
			if !strings.Contains(text, c.wantText) || (c.unwantedText != "" && strings.Contains(text, c.unwantedText)) {
				t.Errorf("the component is:\n%s", text)
			}
			if next := r.step(c.args); len(next.Steps) != 1 || len(next.Files) != 2 {
				t.Errorf("the next step is %+v, want one that only ends the emulation", next)
			}
		})
	}
}
