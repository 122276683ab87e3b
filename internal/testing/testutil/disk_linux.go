package testutil

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
)

const ownMountsVariable = "PERCH_TEST_HAS_OWN_MOUNTS"

// WithOwnMounts repeats a top-level test in a process with a mount namespace of its own, and calls body only there. Without
// root, that takes a user namespace, and the test is skipped on a system that forbids mounts in one.
func WithOwnMounts(t *testing.T, body func()) {
	t.Helper()
	if os.Getenv(ownMountsVariable) != "" {
		body()
		return
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+regexp.QuoteMeta(t.Name())+"$") //nolint:gosec // This is the test binary.
	command.Env = append(os.Environ(), ownMountsVariable+"=1")
	command.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if os.Getuid() != 0 {
		command.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		command.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		command.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	output, err := command.CombinedOutput()
	if os.Getuid() != 0 && errors.Is(err, os.ErrPermission) {
		t.Skipf("this test needs root or user namespaces: %v", err)
	}
	if err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

// SmallDisk is the directory of a file system that a test can fill.
type SmallDisk string

// MountSmallDisk covers a directory with a file system of 8 MiB and 1,000 inodes until the test ends.
func MountSmallDisk(t testing.TB, dir string) SmallDisk {
	t.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m,nr_inodes=1000,mode=0700"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return SmallDisk(dir)
}

// fillerDir starts with a dot, so that a kubelet ignores it.
func (d SmallDisk) fillerDir() string { return filepath.Join(string(d), ".filler") }

// FillBlocks takes all free blocks, including those that have been freed since the last call.
func (d SmallDisk) FillBlocks(t testing.TB) {
	t.Helper()
	d.fill(t, func(int) error {
		file, err := os.OpenFile(filepath.Join(d.fillerDir(), "blocks"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return err
		}
		_, err = file.Write(make([]byte, 1<<20))
		return errors.Join(err, file.Close())
	})
}

// FillInodes is like FillBlocks for inodes.
func (d SmallDisk) FillInodes(t testing.TB) {
	t.Helper()
	d.fill(t, func(i int) error { return os.WriteFile(filepath.Join(d.fillerDir(), fmt.Sprint(i)), nil, 0o600) })
}

func (d SmallDisk) fill(t testing.TB, write func(int) error) {
	t.Helper()
	err := os.MkdirAll(d.fillerDir(), 0o700)
	for i := 0; err == nil; i++ {
		err = write(i)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

// Free undoes FillBlocks and FillInodes.
func (d SmallDisk) Free(t testing.TB) {
	t.Helper()
	if err := os.RemoveAll(d.fillerDir()); err != nil {
		t.Fatal(err)
	}
}
