package volumes_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/volumes"
)

const sopsFiles = "../../internal/sops/testdata/"

// encrypted is a folder with a file that the real sops has written, and what it holds.
func encrypted(t *testing.T) (configmap.Directory, string) {
	t.Helper()
	var texts [2][]byte
	for i, folder := range []string{"encrypted/", "plain/"} {
		var err error
		if texts[i], err = os.ReadFile(sopsFiles + folder + "encryption.yaml"); err != nil {
			t.Fatal(err)
		}
	}
	return configmap.Directory{Files: []configmap.File{
		{Path: "config.yaml", Mode: 0o400, Secret: true, Encrypted: &configmap.EncryptedFile{Digest: "abc", Name: "o/encryption.yaml", Text: texts[0]}},
		{Path: "policy.yaml", Mode: 0o644, Data: []byte("rules: []\n")},
	}}, string(texts[1])
}

// key puts one of the keys where a node has it.
func key(t *testing.T, at, name string) {
	t.Helper()
	text, err := os.ReadFile(sopsFiles + "keys/" + name)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(at, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAFolderIsCheckedWithoutTheKey(t *testing.T) {
	f, want := encrypted(t)
	dir, identity := t.TempDir(), filepath.Join(t.TempDir(), "age.txt")
	d := volumes.New(dir, identity)
	if err := d.CheckDecryptable(f); err == nil || !strings.Contains(err.Error(), identity) {
		t.Errorf("without the key: %v", err)
	}
	key(t, identity, "other.txt")
	if err := d.CheckDecryptable(f); err == nil || !strings.Contains(err.Error(), `"o/encryption.yaml" is encrypted for age1`) {
		t.Errorf("with another key: %v", err)
	}
	if err := d.Write(f); err == nil {
		t.Error("with another key it is written")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("that leaves %v, %v", left, err)
	}
	key(t, identity, "age.txt")
	if err := d.CheckDecryptable(f); err != nil {
		t.Error(err)
	}
	if err := d.Write(f); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(d.Path(f.Digest()), "config.yaml")
	reads := func() string {
		text, _ := os.ReadFile(file)
		return string(text)
	}
	if reads() != want {
		t.Errorf("it holds %q", reads())
	}

	if err := os.Remove(identity); err != nil {
		t.Fatal(err)
	}
	if err := d.CheckDecryptable(f); err != nil {
		t.Errorf("what is there is to be opened again: %v", err)
	}
	if found, _, err := d.Differences(f); len(found) > 0 || err != nil {
		t.Errorf("without the key it differs from itself: %q, %v", found, err)
	}
	if err := errors.Join(os.Remove(file), os.WriteFile(file, []byte(strings.ToUpper(want)), 0o400)); err != nil {
		t.Fatal(err)
	}
	if found, _, err := d.Differences(f); strings.Join(found, "") != `"config.yaml" has different content` || err != nil {
		t.Errorf("found %q, %v", found, err)
	}
	if err := d.Write(f); err == nil || reads() != strings.ToUpper(want) {
		t.Errorf("without the key it becomes %q, %v", reads(), err)
	}
	key(t, identity, "age.txt")
	if err := d.Write(f); err != nil || reads() != want {
		t.Errorf("with the key it becomes %q, %v", reads(), err)
	}
}

func TestChecksumsTellNothing(t *testing.T) {
	f, want := encrypted(t)
	identity := filepath.Join(t.TempDir(), "age.txt")
	key(t, identity, "age.txt")
	var all [2][]byte
	for i := range all {
		d := volumes.New(t.TempDir(), identity)
		sums := d.Path(f.Digest()) + ".sums"
		for _, lost := range []bool{false, true} { // the second time they are made anew
			if lost {
				if err := os.Remove(sums); err != nil {
					t.Fatal(err)
				}
			}
			if err := d.Write(f); err != nil {
				t.Fatal(err)
			}
			info, err := os.Stat(sums)
			if err != nil || info.Mode() != 0o600 {
				t.Fatalf("they are %v, %v", info, err)
			}
		}
		var err error
		if all[i], err = os.ReadFile(sums); err != nil || bytes.Contains(all[i], []byte(want)) {
			t.Errorf("they are %s, %v", all[i], err)
		}
		if err := d.Remove(f.Digest()); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(sums); err == nil {
			t.Error("they outlive their folder")
		}
	}
	if bytes.Equal(all[0], all[1]) {
		t.Error("two nodes have the same: whoever sees them knows that the secret is")
	}
}

// Whatever change to the disk fails, the next attempt gets to the end, and knows what it has written.
func TestADiskThatFailsLeavesNoSecretWithoutItsChecksum(t *testing.T) {
	f, _ := encrypted(t)
	identity, lost := filepath.Join(t.TempDir(), "age.txt"), filepath.Join(t.TempDir(), "none")
	key(t, identity, "age.txt")
	defer func() { durable.FaultHook = nil }()
	for fails, failed := 1, true; failed; fails++ {
		dir, n := t.TempDir(), 0
		durable.FaultHook = func(string) error {
			if n++; n == fails {
				return syscall.ENOSPC
			}
			return nil
		}
		d := volumes.New(dir, identity)
		failed = d.Write(f) != nil
		durable.FaultHook = nil
		if d.Has(f.Digest()) {
			if found, _, err := volumes.New(dir, lost).Differences(f); len(found) > 0 || err != nil {
				t.Errorf("after failure %d it cannot be checked without the key: %q, %v", fails, found, err)
			}
		}
		if err := d.Write(f); err != nil {
			t.Errorf("after failure %d: %v", fails, err)
		}
		if fails < 3 && !failed {
			t.Error("nothing has failed")
		}
	}
}

func TestARemovalThatFailedIsFinishedByTheNext(t *testing.T) {
	f, _ := encrypted(t)
	dir, identity := t.TempDir(), filepath.Join(t.TempDir(), "age.txt")
	key(t, identity, "age.txt")
	d := volumes.New(dir, identity)
	if err := d.Write(f); err != nil {
		t.Fatal(err)
	}
	durable.FaultHook = func(string) error { return syscall.EIO }
	err := d.Remove(f.Digest())
	durable.FaultHook = nil
	if err == nil {
		t.Fatal("nothing has failed")
	}
	if err := d.Remove(f.Digest()); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("that leaves %v, %v", left, err)
	}
}
