package guard

import (
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// running is a node with one Pod, which has these labels and runs this command out of this image.
func running(t *testing.T, labels, image, command string) render.Manifests {
	t.Helper()
	m, err := render.Parse("a.yaml", fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\n"+`metadata: {name: a, namespace: kube-system, labels: {%s}}
spec: {containers: [{name: sidecar, image: "r/proxy:v9.0.0"}, {name: a, image: %q, command: [%s]}]}`,
		labels, image, command))
	if err != nil {
		t.Fatal(err)
	}
	return render.Manifests{m}
}

func TestGuardsGoByWhatAPodRuns(t *testing.T) {
	const api, etcd = "r/kube-apiserver:v", "r/etcd:"
	for name, tt := range map[string]struct {
		before, after render.Manifests
		guard         nodeselect.Guard
		want          string
	}{
		"three minors at once under Typhoon's label": {running(t, "k8s-app: kube-apiserver", api+"1.33.1", "kube-apiserver"), running(t, "k8s-app: kube-apiserver", api+"1.36.1", "kube-apiserver"),
			nodeselect.VersionSkew, "kube-system/a 1.33.1 -> 1.36.1"},
		"and without a label, by a shell": {running(t, "", api+"1.33.1", "sh, -c, exec kube-apiserver"), running(t, "", api+"1.36.1", "sh, -c, exec kube-apiserver"),
			nodeselect.VersionSkew, "kube-system/a 1.33.1 -> 1.36.1"},
		"the control plane goes": {running(t, "k8s-app: kube-apiserver", api+"1.33.1", "kube-apiserver"), nil,
			nodeselect.LastControlPlanePod, "kube-system/a 1.33.1"},
		"its labels change": {running(t, "component: kube-apiserver", api+"1.33.1", "kube-apiserver"), running(t, "component: control", api+"1.33.1", "kube-apiserver"),
			nodeselect.LastControlPlanePod, ""},
		"a backup of etcd goes up two minors": {running(t, "", etcd+"3.5.21-0", "etcdctl, snapshot, save, /backup"), running(t, "", etcd+"3.7.0-0", "etcdctl, snapshot, save, /backup"),
			nodeselect.EtcdVersion, ""},
		"flags that etcd 3.7 has no more, in a shell": {running(t, "", etcd+"3.6.16-0", "etcd"), running(t, "", etcd+"3.7.0-0", "sh, -c, 'exec etcd --experimental-initial-corrupt-check'"),
			nodeselect.VersionSkew, "kube-system/a 3.6.16 -> 3.7.0 with --experimental-initial-corrupt-check"},
	} {
		t.Run(name, func(t *testing.T) {
			objects(t, Change{Before: tt.before, After: tt.after}, tt.guard, nonEmpty(tt.want)...)
		})
	}
}
