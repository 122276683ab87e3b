//go:build soak

package soak

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const (
	// mostPacks is how many packs a cache may have. gitsrc clones afresh when there would be more.
	mostPacks = 100
	// diskFactor is how much larger than a fresh clone the cache may be: its packs have no deltas between them.
	diskFactor = 4
)

// compareDisk fails if the cache was much larger than what git makes of the same repository, or in more pieces.
func (s state) compareDisk(t *testing.T, r *gittest.Repo, url string) {
	t.Helper()
	fresh := filepath.Join(t.TempDir(), "fresh.git")
	r.Git("clone", "-q", "--bare", url, fresh)
	if theirs := sizeOf(t, objectsOf(fresh)); s.objects > diskFactor*theirs {
		t.Errorf("the cache has %d bytes of objects, more than %d times the %d of a fresh clone", s.objects, diskFactor, theirs)
	}
	if s.packs > mostPacks {
		t.Errorf("the cache had %d packs, want at most %d", s.packs, mostPacks)
	}
}

// isWhole fails if the cache is not a repository to git, or if anything lies beside it.
func isWhole(t *testing.T, r *gittest.Repo, cache string) {
	t.Helper()
	if beside, err := filepath.Glob(cache + "?*"); err != nil || len(beside) > 0 {
		t.Errorf("left beside the cache: %q %v", beside, err)
	}
	r.Git("-C", cache, "fsck", "--strict", "--no-dangling")
}

func objectsOf(repository string) string { return filepath.Join(repository, "objects") }

// sizeOf is the sum of the sizes of all files in a folder.
func sizeOf(t *testing.T, folder string) (n int64) {
	t.Helper()
	err := filepath.WalkDir(folder, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			n += info.Size()
		}
		return err
	})
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return n
}

func packsIn(t *testing.T, cache string) int64 {
	t.Helper()
	packs, err := filepath.Glob(filepath.Join(cache, "objects/pack/*.pack"))
	if err != nil {
		t.Fatal(err)
	}
	return int64(len(packs))
}
