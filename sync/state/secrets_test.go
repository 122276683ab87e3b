package state_test

import (
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
)

func TestAnEncryptedFileIsWrittenAgainOnlyForOthersWhoCanOpenIt(t *testing.T) {
	store := open(t, t.TempDir())
	encrypted := func(text string) configmap.Directory {
		return configmap.Directory{Files: []configmap.File{{Path: "a", Secret: true, Encrypted: &configmap.EncryptedFile{Digest: "abc", Name: "a.yaml", Text: []byte(text)}}}}
	}
	r := revision(t, "a", "b")
	writes := 0
	durable.FaultHook = func(string) error { writes++; return nil }
	defer func() { durable.FaultHook = nil }()
	for _, step := range []struct {
		first, second string // one file for both Pods, from two places of the repository
		writes        bool
	}{{"for one", "for two", true}, {"for one", "for two", false}, {"for three", "for two", true}, {"for three", "for two", false}} {
		writes = 0
		r.Manifests[0].Volumes, r.Manifests[1].Volumes = []configmap.Directory{encrypted(step.first)}, []configmap.Directory{encrypted(step.second)}
		if err := store.SaveVolumes(r.Manifests); err != nil {
			t.Fatal(err)
		}
		if writes > 0 != step.writes {
			t.Errorf("%+v: %d changes of the disk", step, writes)
		}
		if kept, err := store.LoadVolume(encrypted("").Digest()); err != nil || string(kept.Files[0].Encrypted.Text) != step.first {
			t.Errorf("%+v: kept is %+v, %v", step, kept, err)
		}
	}
}
