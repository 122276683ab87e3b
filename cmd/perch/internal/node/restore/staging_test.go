package restore

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestCreateDataDirs_GivesEmptyDirectoriesToEtcd(t *testing.T) {
	want := owner{os.Getuid(), os.Getgid()}
	if want.uid == 0 {
		want = owner{99, 98}
	}
	j := state.Restore{DataDir: filepath.Join(t.TempDir(), "lib", "etcd"), WALDir: t.TempDir()}
	check(t, os.Chmod(j.WALDir, 0o755)) // The kubelet creates a missing directory like this.
	check(t, createDataDirs(j, want))
	for _, dir := range []string{j.DataDir, j.WALDir} {
		info, err := os.Stat(dir)
		check(t, err)
		stat := info.Sys().(*syscall.Stat_t)
		if got := (owner{int(stat.Uid), int(stat.Gid)}); got != want || info.Mode().Perm() != 0o700 {
			t.Errorf("%s has the owner %v and the mode %v, want %v and 0700", dir, got, info.Mode(), want)
		}
	}
}
