package simulator

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The simulator rereads a file only if it has another inode. On ext4, which reuses them, it would check old states.
func TestLab_HasUniqueInodesAfterAnEarlierTempDir(t *testing.T) {
	t.TempDir() // This fixes the parent of all of the test's temporary directories.
	l := newLab(t)
	if !l.inMemory {
		t.Skip("without /dev/shm, the simulator rereads every file")
	}
	path := filepath.Join(l.root, "state.json")
	var versions []os.FileInfo
	for i := range 20 {
		if err := os.WriteFile(path+".next", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".next", path); err != nil {
			t.Fatal(err)
		}
		version, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if earlier := slices.IndexFunc(versions, func(v os.FileInfo) bool { return os.SameFile(v, version) }); earlier >= 0 {
			t.Fatalf("version %d of %s has the inode of version %d, want a new one", i, path, earlier)
		}
		versions = append(versions, version)
	}
}
