package state_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestStore_BelongsToOneNode(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format-1-3fa302b7")); err != nil {
		t.Fatal(err)
	}
	withStore := func(use func(*state.Store) error) error {
		store, err := state.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		return errors.Join(use(store), store.Close())
	}
	claim := func(name string) error { return withStore(func(s *state.Store) error { return s.Claim(name) }) }

	if err := claim("cp-1"); err != nil {
		t.Fatalf("a released state did not take the name: %v", err)
	}
	if err := claim("clone"); !errors.As(err, new(*state.OtherNodeError)) {
		t.Fatalf("under another name, the error is %v", err)
	}
	if err := claim("cp-1"); err != nil {
		t.Fatalf("after the name has returned: %v", err)
	}

	var former string
	err := withStore(func(s *state.Store) (err error) {
		former, err = s.Reset()
		return err
	})
	if err = errors.Join(err, claim("clone")); err != nil {
		t.Fatal(err)
	}
	if stored, err := state.Read(dir); err != nil || stored.Confirmed != nil {
		t.Errorf("after a reset, the confirmed revision is %v, %v", stored.Confirmed, err)
	}
	if stored, err := state.Read(former); err != nil || stored.Node != "cp-1" {
		t.Errorf("the state that was moved aside belongs to %q, %v", stored.Node, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "accepted.json")); err != nil {
		t.Errorf("the node has forgotten which history it trusts: %v", err)
	}
}
