package rollout_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func revisionWithSidecar(t *testing.T, commit, image, sidecarImage string) state.Revision {
	t.Helper()
	next := revision(commit)
	next.Manifests = render.Manifests{manifestOf(t, "web.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: kube-system}\n"+
		"spec: {containers: [{name: c, image: '"+image+"'}], initContainers: [{name: log, image: '"+sidecarImage+"', restartPolicy: Always}]}\n")}
	next.Digest = next.Manifests.Digest()
	return next
}

func TestPreview_PredictsUpdateInPlace(t *testing.T) {
	for name, test := range map[string]struct {
		kubelet, sidecarImage string
		prepare               func(*machine)
		wantBlocker           string
	}{
		"container on kubelet 1.31":   {kubelet: "v1.31.14", sidecarImage: "log:1"},
		"sidecar on kubelet 1.31":     {kubelet: "v1.31.14", sidecarImage: "log:2", wantBlocker: "does not restart sidecar log"},
		"sidecar on kubelet 1.32":     {kubelet: "v1.32.0", sidecarImage: "log:2"},
		"sidecar on unknown kubelet":  {sidecarImage: "log:2", wantBlocker: "version is unknown"},
		"unknown kubelet kubeconfig":  {sidecarImage: "log:1", prepare: func(m *machine) { m.Mirrors = rollout.UnknownMirrors{}; m.rebuild() }, wantBlocker: "kubeconfig is unknown"},
		"unusable kubelet kubeconfig": {sidecarImage: "log:1", prepare: func(m *machine) { m.Mirrors = &mirrors{unreadable: errors.New("no such file")}; m.rebuild() }, wantBlocker: "no such file"},
		"Pod that is not running": {sidecarImage: "log:1", wantBlocker: "is Pending", prepare: func(m *machine) {
			m.Node = updating{node{of: m}, func(render.Manifest) (string, error) { return "", errors.New("the Pod is Pending") }}
			m.rebuild()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.updates()
			m.Version = test.kubelet
			m.apply(revisionWithSidecar(t, "c1", "web:1", "log:1"), lifecycle.Confirmed)
			if test.prepare != nil {
				test.prepare(m)
			}
			next := revisionWithSidecar(t, "c2", "web:2", test.sidecarImage)
			preview, err := m.Preview(t.Context(), next, false)
			if err != nil {
				t.Fatal(err)
			}
			wantInPlace := test.wantBlocker == ""
			blocker := preview.InPlaceBlockers["web.yaml"]
			if (blocker == nil) != wantInPlace || blocker != nil && !strings.Contains(blocker.Error(), test.wantBlocker) {
				t.Errorf("got blocker %v, want %q", blocker, test.wantBlocker)
			}
			m.apply(next, lifecycle.Confirmed)
			if isInPlace := m.read("web.yaml").Stamp.UID != ""; isInPlace != wantInPlace {
				t.Errorf("updated in place: %t, want %t", isInPlace, wantInPlace)
			}
		})
	}
}
