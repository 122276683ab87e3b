package durable_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
)

// newCheckout returns a directory with a file and a symbolic link to it.
func newCheckout(t *testing.T) *os.Root {
	t.Helper()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { root.Close() })
	if err := errors.Join(root.WriteFile("file", []byte("old"), 0o600), root.Chmod("file", 0o775), root.Symlink("file", "link")); err != nil {
		t.Fatal(err)
	}
	return root
}

func TestReplaceIn_KeepsModeOwnerAndLink(t *testing.T) {
	root := newCheckout(t)
	owner := os.Getuid()
	if root.Chown("file", 1234, 1234) == nil {
		owner = 1234
	}
	if err := durable.ReplaceIn(root, "link", []byte("new")); err != nil {
		t.Fatal(err)
	}
	if target, err := root.Readlink("link"); target != "file" {
		t.Errorf("the link points to %q, error %v", target, err)
	}
	if data, err := root.ReadFile("file"); string(data) != "new" {
		t.Errorf("content %q, error %v", data, err)
	}
	info, err := root.Stat("file")
	if err != nil {
		t.Fatal(err)
	}
	if uid := int(info.Sys().(*syscall.Stat_t).Uid); info.Mode() != 0o775 || uid != owner {
		t.Errorf("mode %v and owner %d, want 0775 and %d", info.Mode(), uid, owner)
	}
}

func TestReplaceIn_KeepsContentIfWriteFails(t *testing.T) {
	root := newCheckout(t)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit); err != nil {
		t.Fatal(err)
	}
	// The limit applies to the whole process, so it leaves room for the log that go test keeps.
	const maxBytes = 1 << 20
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: maxBytes, Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	writeErr := durable.ReplaceIn(root, "file", make([]byte, maxBytes+1))
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit); err != nil {
		t.Fatal(err)
	}
	if data, err := root.ReadFile("file"); writeErr == nil || string(data) != "old" {
		t.Errorf("the write returned %v and left %d bytes, error %v", writeErr, len(data), err)
	}
	if names := list(t, root.Name()); !slices.Equal(names, []string{"file", "link"}) {
		t.Errorf("the directory contains %v", names)
	}
}

func TestReplaceIn_RefusesLinkWithoutTargetInRoot(t *testing.T) {
	root := newCheckout(t)
	outside := newCheckout(t)
	if err := errors.Join(root.Symlink(filepath.Join("..", filepath.Base(outside.Name())), "outside"), root.Symlink("missing", "dangling")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"outside/file", "outside/new", "dangling"} {
		if err := durable.ReplaceIn(root, name, []byte("new")); err == nil {
			t.Errorf("%s was written", name)
		}
	}
}
