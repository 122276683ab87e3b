package headroom_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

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

func TestIsFull_AcceptsTheSpaceThatAPodNeeds(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		for options, want := range map[string]bool{
			"size=2m": false, "size=512k": true, "size=2m,nr_inodes=150": false, "size=2m,nr_inodes=50": true,
		} {
			// The agent's service sees most of these directories as read-only.
			for _, flags := range []uintptr{0, unix.MS_RDONLY} {
				dir := mountTmpfs(t, flags, options)
				if got := headroom.IsFull(dir); got != want {
					t.Errorf("IsFull() = %t with %s and the flags %d", got, options, flags)
				}
				if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
					t.Errorf("the directory has %v, %v", entries, err)
				}
			}
		}
	})
}

func TestIsFull_TrustsAWriteOverTheCounters(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		// A tmpfs without a size reports no blocks, so only a write shows its limit, as under a quota.
		for options, want := range map[string]bool{"size=0,nr_inodes=1": true, "size=0,nr_inodes=1000": false} {
			if got := headroom.IsFull(mountTmpfs(t, 0, options)); got != want {
				t.Errorf("IsFull() = %t with %s", got, options)
			}
		}
	})
}

func mountTmpfs(t *testing.T, flags uintptr, options string) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", flags, options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}
