//go:build e2e

package etcdmembers

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/perch-gitops/perch/sync/etcd"
)

func names(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, entry := range entries {
		all = append(all, entry.Name())
	}
	return all
}

// fill gives the member data that do not compress.
func (m *member) fill(t *testing.T, mebibytes int) {
	t.Helper()
	value := make([]byte, 1<<20)
	for i := range mebibytes {
		_, _ = rand.Read(value)
		m.put(t, fmt.Sprint("filler-", i), string(value))
	}
}

func TestASnapshotIsRestoredByEtcdsOwnTool(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			c := newCluster(t, version)
			m := c.members[0]
			m.fill(t, 8)
			m.put(t, "key", "from before")
			dir := filepath.Join(c.dir, "snapshots")
			half := filepath.Join(dir, ".etcd-20200101T000000Z-cp-1.db")
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(half, []byte("half"), 0o600); err != nil {
				t.Fatal(err)
			}
			var told []string
			path, err := c.perch().Snapshot(t.Context(), m.pod(), func(line string) { told = append(told, line) })
			if err != nil {
				t.Fatal(err)
			}
			m.put(t, "key", "from after")
			if name := filepath.Base(path); !strings.HasPrefix(name, "etcd-2") || !strings.HasSuffix(name, "Z-cp-1.db") {
				t.Errorf("it is called %s", name)
			}
			if left := names(t, dir); !slices.Equal(left, []string{filepath.Base(path)}) {
				t.Errorf("the folder has %v", left)
			}
			for at, mode := range map[string]os.FileMode{dir: 0o700, path: 0o600} {
				if info, err := os.Stat(at); err != nil || info.Mode().Perm() != mode {
					t.Errorf("%s: %v, %v", at, info.Mode(), err)
				}
			}
			if len(told) < 2 || !strings.Contains(told[0], "0 of ") {
				t.Errorf("told %q", told)
			}
			restored := prepared(t, version)
			r := restored.members[0]
			out, err := exec.Command(filepath.Join(c.cache, "etcd-3.7", "etcdutl"), "snapshot", "restore", path, "--data-dir="+r.data(), "--name="+r.name,
				"--initial-cluster="+r.name+"="+r.peerURL(), "--initial-advertise-peer-urls="+r.peerURL()).CombinedOutput()
			if err != nil {
				t.Fatalf("%v; make components builds it\n%s", err, out)
			}
			r.start(t)
			r.ready(t)
			if got := r.get(t, "key"); got != "from before" {
				t.Errorf("restored is %q", got)
			}
		})
	}
}

func TestTheNewestSnapshotsAreKept(t *testing.T) {
	c := newCluster(t, "3.7")
	perch := c.perch(func(c *etcd.Config) { c.MaxSnapshots = 2 })
	dir := filepath.Join(c.dir, "snapshots")
	others := []string{"backup.db", "etcd-events-20200101T000000Z-cp-1.db", "other_etcd-20200101T000000Z-cp-1.db"}
	for _, name := range append([]string{"etcd-20200101T000000Z-cp-1.db"}, others...) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var made []string
	for range 3 {
		path, err := perch.Snapshot(t.Context(), c.members[0].pod(), nil)
		if err != nil {
			t.Fatal(err)
		}
		made = append(made, filepath.Base(path))
		time.Sleep(1100 * time.Millisecond) // their names have seconds
	}
	want := slices.Sorted(slices.Values(append(made[1:], others...)))
	if left := names(t, dir); !slices.Equal(left, want) {
		t.Errorf("left are %v, want %v", left, want)
	}
}

func TestOfAMemberThatIsDownThereIsNoSnapshot(t *testing.T) {
	c := newCluster(t, "3.7")
	c.members[0].kill()
	if _, err := c.perch().Snapshot(t.Context(), c.members[0].pod(), nil); !errors.Is(err, etcd.ErrDown) {
		t.Errorf("got %v", err)
	}
}

func TestADamagedSnapshotIsRefused(t *testing.T) {
	c := newCluster(t, "3.7")
	c.members[0].fill(t, 2)
	parts := 0
	for name, tt := range map[string]struct {
		spoil func(*pb.SnapshotResponse) bool
		says  string
	}{
		"untouched": {func(*pb.SnapshotResponse) bool { return true }, ""},
		"a bit is flipped": {func(part *pb.SnapshotResponse) bool {
			if parts == 3 {
				part.Blob[17] ^= 1
			}
			return true
		}, "hash mismatch"},
		"the end is missing": {func(part *pb.SnapshotResponse) bool { return parts < 5 }, "is incomplete"},
		"a part is missing": {func(part *pb.SnapshotResponse) bool {
			if parts == 3 {
				part.Blob = nil
			}
			return true
		}, "hash mismatch"},
		"all but the hash is missing": {func(part *pb.SnapshotResponse) bool {
			if len(part.Blob) != sha256.Size {
				part.Blob = nil
			}
			return true
		}, "is incomplete"},
		"nothing comes": {func(part *pb.SnapshotResponse) bool { return false }, "is incomplete"},
	} {
		t.Run(name, func(t *testing.T) {
			parts = 0
			between := spoil(t, &spoiler{member: c.members[0], spoil: func(part *pb.SnapshotResponse) bool { parts++; return tt.spoil(part) }})
			_, err := c.perch(func(c *etcd.Config) { c.Endpoint = between }).Snapshot(t.Context(), c.members[0].pod(), nil)
			if tt.says == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.says) {
				t.Errorf("got %v, want %q", err, tt.says)
			}
			for _, left := range names(t, filepath.Join(c.dir, "snapshots")) {
				if strings.HasPrefix(left, ".") {
					t.Errorf("%s is left", left)
				}
			}
		})
	}
}

func TestADiskThatIsFullKeepsNothingOfASnapshot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Fatal("it mounts a file system: run it as root")
	}
	c := newCluster(t, "3.7")
	c.members[0].fill(t, 8)
	dir := filepath.Join(c.dir, "small")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=24m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	perch := c.perch(func(c *etcd.Config) { c.Dir = dir })
	stuff := filepath.Join(dir, "stuff")
	fill := func(mebibytes int) {
		if err := os.WriteFile(stuff, make([]byte, mebibytes<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, err := perch.Snapshot(t.Context(), c.members[0].pod(), func(string) { fill(20) }) // there was room when it began
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v", err)
	}
	if left := names(t, dir); !slices.Equal(left, []string{"stuff"}) {
		t.Errorf("left are %v", left)
	}
	fill(14) // there are 10 MiB for 8, which is not enough to have some left
	begun := false
	_, err = perch.Snapshot(t.Context(), c.members[0].pod(), func(string) { begun = true })
	if err == nil || begun || !strings.Contains(err.Error(), "free up space") {
		t.Errorf("got %v, begun %v", err, begun)
	}
	if err := os.Remove(stuff); err != nil {
		t.Fatal(err)
	}
	if _, err := perch.Snapshot(t.Context(), c.members[0].pod(), nil); err != nil {
		t.Error(err)
	}
}

func TestASnapshotThatIsInterruptedLeavesNothing(t *testing.T) {
	c := newCluster(t, "3.7")
	c.members[0].fill(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := c.perch().Snapshot(ctx, c.members[0].pod(), func(string) { cancel() })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if left := names(t, filepath.Join(c.dir, "snapshots")); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}
