package rollout_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// What the first release has left on a node goes on as it is. Its next image goes in place, and back.
func TestWhatTheFirstReleaseRanGoesOnAndIsUpdatedInPlace(t *testing.T) {
	m := newMachine(t)
	m.stop()
	m.state = filepath.Join(t.TempDir(), "state")
	if err := os.CopyFS(m.state, os.DirFS("../state/testdata/format-1")); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(m.state, "holds.json")); err != nil { // an operator has released it
		t.Fatal(err)
	}
	m.start()
	ended := m.updates()
	stored := m.Store.State()
	runs, err := m.loadForOperator(stored.Confirmed.Digest)
	if err != nil {
		t.Fatal(err)
	}
	for _, manifest := range runs.Manifests {
		m.write(manifest.File, string(manifest.Bytes(stored.Attempt)))
	}
	before := m.read("web.yaml")

	m.apply(runs, lifecycle.Unchanged)
	if after := m.read("web.yaml"); string(after.Data) != string(before.Data) {
		t.Errorf("a manifest was written:\n%s\nit was\n%s", after.Data, before.Data)
	}
	m.apply(withImage(t, runs, "c1", "web:v2", "web:v3"), lifecycle.Confirmed)
	if found := m.read("web.yaml"); found.Stamp.UID != "u1" || !strings.HasSuffix(image(found), "web:v3") {
		t.Errorf("%s of Pod %q is in place", image(found), found.Stamp.UID)
	}
	m.judge = unhealthyWith("registry.example/web:v4")
	m.apply(withImage(t, runs, "c2", "web:v2", "web:v4"), lifecycle.RolledBack)
	if found := m.read("web.yaml"); found.Stamp.UID != "u1" || !strings.HasSuffix(image(found), "web:v3") || *ended != 0 {
		t.Errorf("%s of Pod %q is in place; waited for the end of %d Pods", image(found), found.Stamp.UID, *ended)
	}
}

// withImage is a revision with another image in its manifests.
func withImage(t *testing.T, of state.Revision, commit, old, next string) state.Revision {
	t.Helper()
	changed := state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit}}
	for _, manifest := range of.Manifests {
		edited, err := render.Parse(manifest.File, []byte(strings.Replace(string(manifest.Content()), old, next, 1)))
		if err != nil {
			t.Fatal(err)
		}
		changed.Manifests = append(changed.Manifests, edited)
	}
	changed.Digest = changed.Manifests.Digest()
	return changed
}
