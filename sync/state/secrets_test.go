package state_test

import (
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
)

func TestAnEncryptedFileIsWrittenAgainOnlyForOthersWhoCanOpenIt(t *testing.T) {
	store := open(t, t.TempDir())
	encrypted := func(text string) configmap.Folder {
		return configmap.Folder{Files: []configmap.File{{Path: "a", Secret: true, Encrypted: &configmap.Encrypted{Digest: "abc", Name: "a.yaml", Text: []byte(text)}}}}
	}
	r := revision(t, "a", "b")
	writes := 0
	durable.Fault = func(string) error { writes++; return nil }
	defer func() { durable.Fault = nil }()
	for _, step := range []struct {
		first, second string // one file for both Pods, from two places of the repository
		writes        bool
	}{{"for one", "for two", true}, {"for one", "for two", false}, {"for three", "for two", true}, {"for three", "for two", false}} {
		writes = 0
		r.Manifests[0].Volumes, r.Manifests[1].Volumes = []configmap.Folder{encrypted(step.first)}, []configmap.Folder{encrypted(step.second)}
		if err := store.KeepVolumes(r.Manifests); err != nil {
			t.Fatal(err)
		}
		if writes > 0 != step.writes {
			t.Errorf("%+v: %d changes of the disk", step, writes)
		}
		if kept, err := store.Volume(encrypted("").Digest()); err != nil || string(kept.Files[0].Encrypted.Text) != step.first {
			t.Errorf("%+v: kept is %+v, %v", step, kept, err)
		}
	}
}
