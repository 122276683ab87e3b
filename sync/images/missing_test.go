package images

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// The messages are from CRI-O 1.36.3, which also sends them for an image that is present.
func TestPuller_ReportsAnUnresolvableShortNameAsAProblemOfTheImage(t *testing.T) {
	for name, message := range map[string]string{
		"several search registries": "short name mode is enforcing, but image name app:1 returns ambiguous list",
		"no search registry":        `short-name "app:1" did not resolve to an alias and no unqualified-search registries are defined in "/etc/containers/registries.conf"`,
	} {
		t.Run(name, func(t *testing.T) {
			p := newTestPuller(t, &runtime{shortNameError: message, present: map[string]bool{"app:1": true}}, t.TempDir())
			set := render.Manifests{pod(t, "web", containers(`{"name": "app", "image": "app:1"}`))}
			if err := p.EnsureImages(t.Context(), set, nil); !errors.As(err, new(*UnavailableError)) || !strings.Contains(err.Error(), message) {
				t.Errorf("EnsureImages() = %v, want an UnavailableError with the runtime's message", err)
			}
			if missing, err := p.FindMissing(t.Context(), set); err != nil || len(missing) != 1 {
				t.Errorf("FindMissing() = %v, %v; want the image", missing, err)
			}
		})
	}
}
