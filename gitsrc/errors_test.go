package gitsrc

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"
)

// A pinned commit in the cache needs no server, so the cache has to outlive a process that has too many files open.
func TestWhatThisMachineLacksIsNoDamageOfTheCache(t *testing.T) {
	for cause, want := range map[error]bool{syscall.EMFILE: false, syscall.EACCES: false, syscall.EIO: true, fs.ErrNotExist: true} {
		err := wrapDamaged(&fs.PathError{Op: "open", Path: "objects/pack", Err: cause})
		if errors.Is(err, ErrDamagedCache) != want {
			t.Errorf("%v is damage: %t", cause, !want)
		}
	}
}
