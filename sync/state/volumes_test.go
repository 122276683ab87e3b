package state_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
)

func TestTheFilesOfARevisionAreKeptWithIt(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	folder := configmap.Directory{Files: []configmap.File{{Path: "a", Mode: 0o644, Data: []byte("text")}}}
	r := revision(t, folder.Path()) // as its image: a manifest names it anywhere
	r.Manifests[0].Volumes = []configmap.Directory{folder}
	other := configmap.Directory{}
	r.Manifests[0].Volumes = append(r.Manifests[0].Volumes, other) // which the manifest does not name
	if err := store.Stage(r); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "volumes", folder.Digest())
	if err := os.WriteFile(path, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := store.LoadVolume(folder.Digest()); err == nil {
		t.Error("damaged files are taken")
	}
	if err := store.Stage(r); err != nil {
		t.Fatal(err)
	}
	if kept, err := store.LoadVolume(folder.Digest()); err != nil || string(kept.Files[0].Data) != "text" {
		t.Errorf("kept are %+v, %v", kept, err)
	}
	if unnamed, err := store.UnreferencedVolumes(); err != nil || !slices.Equal(unnamed, []string{other.Digest()}) {
		t.Errorf("no kept revision names %q, %v", unnamed, err)
	}
	revisions, hidden := filepath.Join(dir, "revisions"), filepath.Join(dir, "hidden")
	if err := os.Rename(revisions, hidden); err != nil {
		t.Fatal(err)
	}
	if unnamed, err := store.UnreferencedVolumes(); err == nil {
		t.Errorf("no kept revision can be read, and %q could be removed", unnamed)
	}
	if err := os.Rename(hidden, revisions); err != nil {
		t.Fatal(err)
	}
	if err := store.RemoveVolume(other.Digest()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "volumes", "."+folder.Digest()+"123"), nil, 0o600); err != nil { // by a process that was killed
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	store = open(t, dir)
	if unnamed, err := store.UnreferencedVolumes(); err != nil || len(unnamed) > 0 {
		t.Errorf("left are %q, %v", unnamed, err)
	}
}
