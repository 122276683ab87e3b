package durable_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestWriteReservedIf_OutlastsAProcessThatFillsTheDisk(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		for name, fill := range map[string]func(testutil.SmallDisk, testing.TB){
			"blocks": testutil.SmallDisk.FillBlocks, "inodes": testutil.SmallDisk.FillInodes,
		} {
			t.Run(name, func(t *testing.T) {
				dir := t.TempDir()
				disk, path := testutil.MountSmallDisk(t, dir), filepath.Join(dir, "etcd.yaml")
				if err := errors.Join(durable.Reserve(path, 2, 20_000), durable.RemoveTempFiles(dir, "etcd.yaml")); err != nil {
					t.Fatal(err)
				}
				fill(disk, t)
				if err := durable.WriteFile(path, []byte("new")); !errors.Is(err, syscall.ENOSPC) {
					t.Fatalf("WriteFile() = %v, want a full disk", err)
				}
				objection := errors.New("objection")
				if err := durable.WriteReservedIf(path, bytes.Repeat([]byte("x"), 20_000), func() error { return objection }); !errors.Is(err, objection) {
					t.Fatalf("WriteReservedIf() = %v, want the objection", err)
				}
				for _, want := range [][]byte{[]byte("short"), bytes.Repeat([]byte("long"), 5000)} {
					if err := durable.WriteReservedIf(path, want, nil); err != nil {
						t.Fatal(err)
					}
					if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
						t.Errorf("the file has %d bytes, want %d: %v", len(got), len(want), err)
					}
					fill(disk, t)
				}
				if err := durable.WriteReservedIf(path, []byte("third"), nil); !errors.Is(err, syscall.ENOSPC) {
					t.Errorf("the third WriteReservedIf() = %v, want a full disk", err)
				}
			})
		}
	})
}

func TestRemoveReserves_LeavesOtherFilesAlone(t *testing.T) {
	dir := t.TempDir()
	others := []string{".etcd.yaml.swp", ".etcd.yaml4711", ".1", "etcd.yaml0000000001"}
	for _, name := range others {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"etcd.yaml", "pod1"} {
		if err := durable.Reserve(filepath.Join(dir, name), 1, 100); err != nil {
			t.Fatal(err)
		}
		// Releases without reserves remove the files for which this is true.
		if found, _ := filepath.Glob(filepath.Join(dir, "."+name+"0*")); len(found) != 1 || !durable.IsTemporary(filepath.Base(found[0]), name) {
			t.Errorf("the reserved files are %q, want one that looks temporary", found)
		}
	}
	if err := durable.RemoveReserves(dir); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != len(others) {
		t.Errorf("the directory has %v, want %q: %v", entries, others, err)
	}
}
