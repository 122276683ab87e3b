package headroom_test

import (
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestIsFull(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		dir := t.TempDir()
		disk := testutil.MountSmallDisk(t, dir)
		for name, fill := range map[string]func(testing.TB){"blocks": disk.FillBlocks, "inodes": disk.FillInodes} {
			if fill(t); !headroom.IsFull(dir) {
				t.Errorf("a disk without free %s is not full", name)
			}
			if headroom.IsFull(filepath.Join(dir, "missing")) {
				t.Error("a missing directory is full")
			}
			if disk.Free(t); headroom.IsFull(dir) {
				t.Error("an empty disk is full")
			}
		}
		if headroom.IsFull("/proc") {
			t.Error("a file system without a size is full")
		}
	})
}
