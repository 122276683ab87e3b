package manifestdir_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

const runningPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, labels: {component: etcd}}
spec:
  restartPolicy: Always
  initContainers:
  - {name: once, image: "once:1"}
  - {name: beside, image: "beside:1", restartPolicy: Always}
  - {name: slow, image: "slow:1", restartPolicy: Always, startupProbe: {tcpSocket: {port: 1}}}
  containers:
  - {name: etcd, image: "etcd:1", args: [--a], resources: {limits: {memory: 9007199254740993}}}
  - {name: second, image: "second:1"}
  volumes:
  - {name: v, image: {reference: "volume:1"}}
`

func TestWhatTheKubeletUpdatesInPlace(t *testing.T) {
	for _, c := range []struct {
		name string
		edit []string // of the manifest in place, old and new in turn
		want bool
	}{
		{"the image of a container", []string{"etcd:1", "etcd:2"}, true},
		{"those of two containers", []string{"etcd:1", "etcd:2", "second:1", "second:2"}, true},
		{"that of a sidecar", []string{"beside:1", "beside:2"}, true},
		{"nothing", nil, false},
		{"that of an init container, which does not run again", []string{"once:1", "once:2"}, false},
		{"that of a sidecar that the kubelet may be waiting for", []string{"slow:1", "slow:2"}, false},
		{"that of a volume", []string{"volume:1", "volume:2"}, false},
		{"an argument as well", []string{"etcd:1", "etcd:2", "--a", "--b"}, false},
		{"an argument", []string{"--a", "--b"}, false},
		{"a number that is close to the old one", []string{"etcd:1", "etcd:2", "9007199254740993", "9007199254740992"}, false},
		{"a label as well", []string{"etcd:1", "etcd:2", "{component: etcd}", "{component: x}"}, false},
		{"a field that perch does not know as well", []string{"etcd:1", "etcd:2", "  restartPolicy: Always\n  init", "  restartPolicy: Always\n  newField: 1\n  init"}, false},
		{"a default that is spelled out as well", []string{"etcd:1", "etcd:2", "  restartPolicy: Always\n  init", "  init"}, false},
		{"the order of the containers as well", []string{"name: etcd, image", "name: x, image", "name: second, image", "name: etcd, image", "name: x, image", "name: second, image"}, false},
		{"the name", []string{"etcd:1", "etcd:2", "{name: etcd, namespace", "{name: other, namespace"}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			changes := planOf(t, string(parse(t, "etcd.yaml", runningPod).Bytes(3)), edited(t, runningPod, c.edit...))
			if got := len(changes) == 1 && changes[0].CanUpdateInPlace(); got != c.want {
				t.Errorf("%v, want %v, of %+v", got, c.want, changes)
			}
		})
	}
}

func TestWhichPodsAreNeverUpdatedInPlace(t *testing.T) {
	next := edited(t, runningPod, "etcd:1", "etcd:2")
	stamped := func(text string, attempt int) string { return string(parse(t, "etcd.yaml", text).Bytes(attempt)) }
	for _, c := range []struct {
		name          string
		inPlace, next string
		want          bool
	}{
		{"one that perch has found is", runningPod, next, true},
		{"one that was updated before is", string(parse(t, "etcd.yaml", runningPod).Update(3, "u")), next, true},
		{"one that somebody has edited", strings.Replace(stamped(runningPod, 3), "second:1", "second:0", 1), edited(t, next, "second:1", "second:0"), false},
		{"one that came before its time", stamped(runningPod, 0), next, false},
		{"one that may end for good", stamped(edited(t, runningPod, "  restartPolicy: Always\n", "  restartPolicy: OnFailure\n"), 3), edited(t, next, "  restartPolicy: Always\n", "  restartPolicy: OnFailure\n"), false},
		{"one whose container may", stamped(edited(t, runningPod, "name: second", "restartPolicy: Never, name: second"), 3), edited(t, next, "name: second", "restartPolicy: Never, name: second"), false},
		{"half a file", "apiVersion: v1\nkind: Pod\nmetadata: {", next, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			changes := planOf(t, c.inPlace, c.next)
			if len(changes) != 1 || changes[0].CanUpdateInPlace() != c.want {
				t.Errorf("want %v of %+v", c.want, changes)
			}
		})
	}
	if changes := planOf(t, "", next); len(changes) != 1 || changes[0].CanUpdateInPlace() {
		t.Errorf("a Pod that is new: %+v", changes)
	}
}

// A manifest that is in place with a UID is no change, and one that is written with it says so.
func TestAnUpdateIsCarriedOut(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "etcd.yaml", runningPod)
	next := parse(t, "etcd.yaml", edited(t, runningPod, "etcd:1", "etcd:2"))
	folder := manifestdir.New(dir)
	for _, uid := range []string{"u1", ""} {
		if err := folder.Apply(manifestdir.Change{Action: manifestdir.Replace, File: next.File, New: &next, UID: uid}, 5); err != nil {
			t.Fatal(err)
		}
		scan, err := folder.Scan()
		if err != nil {
			t.Fatal(err)
		}
		if stamp := scan.Pods()[0].Stamp; stamp != (render.Stamp{Digest: next.Digest, Attempt: 5, UID: uid}) {
			t.Errorf("with UID %q the file has stamp %+v", uid, stamp)
		}
		if changes := scan.Plan(render.Manifests{next}, nil); len(changes) > 0 {
			t.Errorf("with UID %q there is something to change: %+v", uid, changes)
		}
	}
}

// planOf is what turns one file, or none, into a manifest.
func planOf(t *testing.T, inPlace, next string) []manifestdir.Change {
	t.Helper()
	dir := t.TempDir()
	if inPlace != "" {
		if err := os.WriteFile(filepath.Join(dir, "etcd.yaml"), []byte(inPlace), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	scan, err := manifestdir.New(dir).Scan()
	if err != nil {
		t.Fatal(err)
	}
	return scan.Plan(render.Manifests{parse(t, "etcd.yaml", next)}, nil)
}

// edited replaces texts, each of which has to be there.
func edited(t *testing.T, text string, replacements ...string) string {
	t.Helper()
	for i := 0; i < len(replacements); i += 2 {
		if !strings.Contains(text, replacements[i]) {
			t.Fatalf("there is no %q in\n%s", replacements[i], text)
		}
		text = strings.Replace(text, replacements[i], replacements[i+1], 1)
	}
	return text
}
