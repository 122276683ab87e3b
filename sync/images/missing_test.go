package images

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestPuller_FindMissing(t *testing.T) {
	r := &runtime{present: map[string]bool{"r/public:1": true, "r/private:1": true, "r/always:1": true}}
	root := t.TempDir()
	// The runtime gives all images one ID, so this record covers each of them.
	record := recordPath(filepath.Join(root, "image_manager"), "pulled", "sha256:1")
	content := `{"credentialMapping": {"r/public": {"nodePodsAccessible": true}, "r/private": {"kubernetesSecrets": [{"name": "s"}]}}}`
	if err := errors.Join(os.MkdirAll(filepath.Dir(record), 0o700), os.WriteFile(record, []byte(content), 0o600)); err != nil {
		t.Fatal(err)
	}
	set := render.Manifests{pod(t, "p", containers(`{"name": "a", "image": "r/public:1"}, {"name": "b", "image": "r/private:1"},
		{"name": "c", "image": "r/always:1", "imagePullPolicy": "Always"}, {"name": "d", "image": "r/absent:1"}`))}
	got, err := newTestPuller(t, r, root).FindMissing(t.Context(), set)
	want := []Missing{{"r/private:1", CauseUnverified}, {"r/always:1", CausePullAlways}, {"r/absent:1", CauseAbsent}}
	if err != nil || !slices.Equal(got, want) || len(r.names()) > 0 {
		t.Errorf("FindMissing() = %v, %v with the pulls %v; want %v and no pull", got, err, r.names(), want)
	}
}

func TestPuller_CheckPreloaded(t *testing.T) {
	r := &runtime{present: map[string]bool{"r/present:1": true}}
	p := newTestPuller(t, r, t.TempDir())
	for container, wantUnavailable := range map[string]bool{
		`{"name": "a", "image": "r/absent:1"}`:                              false,
		`{"name": "a", "image": "r/present:1", "imagePullPolicy": "Never"}`: false,
		`{"name": "a", "image": "r/absent:1", "imagePullPolicy": "Never"}`:  true,
	} {
		err := p.CheckPreloaded(t.Context(), render.Manifests{pod(t, "p", containers(container))})
		if errors.As(err, new(*UnavailableError)) != wantUnavailable || len(r.names()) > 0 {
			t.Errorf("CheckPreloaded(%s) = %v with the pulls %v", container, err, r.names())
		}
	}
}
