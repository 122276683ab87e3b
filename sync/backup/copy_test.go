package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// newSharingNode returns a node that keeps the given number of backups, locally and in share.
func newSharingNode(t *testing.T, share string, count int) *node {
	t.Helper()
	n := newNode(t)
	n.Config.Retention.Count = &count
	n.Config.Destinations = []Destination{{Directory: share}}
	return n
}

// takeMany takes and copies several backups.
func (n *node) takeMany(count int) {
	n.t.Helper()
	for range count {
		n.take()
	}
}

// wantHours checks the backups in a directory by the hour of their names.
func wantHours(t *testing.T, dir string, want ...int) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	check(t, err)
	var hours []int
	for _, entry := range entries {
		if name, isBackup := archive.ParseName(entry.Name()); isBackup {
			hours = append(hours, name.Time.Hour())
		}
	}
	if !slices.Equal(hours, want) {
		t.Errorf("%s has the backups %v, want %v", dir, hours, want)
	}
}

func (n *node) wantWarning(text string, want bool) {
	n.t.Helper()
	if advice := strings.Join(lifecycle.FormatAdvice(n.Config.Advise(n.Record())), "\n"); strings.Contains(advice, text) != want {
		n.t.Errorf("warnings = %q, want one with %q = %t", advice, text, want)
	}
}

func (n *node) editRecord(edit func(*state.Backups)) {
	n.t.Helper()
	record := n.Record()
	edit(record)
	check(n.t, state.SaveBackups(n.StateDir, *record))
}

func TestManager_CopiesEncryptedBackups(t *testing.T) {
	share := t.TempDir()
	n := newSharingNode(t, share, 2)
	n.takeMany(2)
	path := filepath.Join(share, filepath.Base(n.take())+archive.EncryptedExtension)
	wantHours(t, share, 2, 3)
	if _, err := n.ReadContents(t.Context(), path, nil); !errors.Is(err, archive.ErrEncrypted) {
		t.Errorf("reading the copy without a key: %v", err)
	}
	_, err := n.ReadContents(t.Context(), path, []age.Identity{n.identity})
	check(t, err)

	t.Run("a count of zero keeps every copy", func(t *testing.T) {
		n.Config.Destinations[0].Retention.Count = new(0)
		n.takeMany(2)
		wantHours(t, share, 2, 3, 4, 5)
		wantHours(t, n.Dir(), 4, 5)
	})
}

func TestManager_DoesNotCallItsOwnDiskOffNode(t *testing.T) {
	share := t.TempDir()
	n := newSharingNode(t, share, 2)
	n.take()
	n.wantWarning("on this node's own disk", true)
	if times := n.Record().Times(); !times.Copy.IsZero() {
		t.Errorf("times = %+v, want no off-node copy", times)
	}

	// The share was mounted until now. An alert needs the time of its last copy.
	mounted := n.time
	n.editRecord(func(record *state.Backups) { record.Destinations[share] = state.BackupTarget{Last: record.Local.Last} })
	n.takeMany(2)
	if times := n.Record().Times(); !times.Copy.Equal(mounted) {
		t.Errorf("times = %+v, want a copy from %v", times, mounted)
	}
	if n.isOnNode("/dev") {
		t.Error("another file system counts as the node's own")
	}
}

func TestManager_DoesNotListADamagedCopyAsProven(t *testing.T) {
	for name, isCut := range map[string]bool{"a copy is cut short": true, "a byte of a copy has changed": false} {
		t.Run(name, func(t *testing.T) {
			share := t.TempDir()
			n := newSharingNode(t, share, 2)
			name := filepath.Base(n.take())
			n.editRecord(func(record *state.Backups) { record.Proven = []state.Drill{{Backup: name}} })
			path := filepath.Join(share, name+archive.EncryptedExtension)
			data, err := os.ReadFile(path)
			check(t, err)
			wantProven := func(isCopyProven bool) {
				t.Helper()
				if entries, err := n.List(t.Context()); err != nil || len(entries) != 2 || !entries[0].IsProven || entries[1].IsProven != isCopyProven {
					t.Errorf("List() = %+v, %v; want the copy proven = %t", entries, err, isCopyProven)
				}
			}
			wantProven(true)
			data[len(data)-1] ^= 1
			if isCut {
				data = data[:500]
			}
			writeFile(t, path, string(data))
			wantProven(!isCut) // Only the size shows without a drill.
			if result, err := n.Verify(t.Context(), path, []age.Identity{n.identity}); err != nil || result.Verdict != temppod.Failed {
				t.Fatalf("Verify() = %+v, %v", result, err)
			}
			wantProven(false)
			n.wantWarning("the copy cannot be read", true)
			_, err = n.Copy(t.Context(), n.Config.Destinations)
			check(t, err)
			wantProven(true)
		})
	}
}

func TestManager_NeverPrunesAnotherMachinesCopies(t *testing.T) {
	share := t.TempDir()
	first, second := newSharingNode(t, share, 2), newSharingNode(t, share, 1)
	first.takeMany(2)

	t.Run("it does not replace one of the same name", func(t *testing.T) {
		_, err := second.Take(t.Context())
		check(t, err)
		if _, err := second.Copy(t.Context(), second.Config.Destinations); err == nil || !strings.Contains(err.Error(), "another machine") {
			t.Errorf("Copy() = %v", err)
		}
	})
	t.Run("it prunes only its own", func(t *testing.T) {
		second.time = first.time
		second.takeMany(3)
		wantHours(t, share, 1, 2, 5)
	})
	t.Run("a clone does not prune those of its original", func(t *testing.T) {
		second.MachineID = "clone"
		second.takeMany(2)
		wantHours(t, share, 1, 2, 5, 7)
	})
}

// forgetLedger leaves the state of a release that had no ledger.
func (n *node) forgetLedger() {
	n.t.Helper()
	check(n.t, os.Remove(filepath.Join(n.StateDir, "backup-ledger.json")))
	n.editRecord(func(record *state.Backups) {
		record.Local.Last.Revision = 0
		for _, target := range record.Destinations {
			target.Last.Revision = 0
		}
	})
}

func TestManager_GoesOnPruningAfterAnUpgrade(t *testing.T) {
	t.Run("copies that have outlasted their originals", func(t *testing.T) {
		share := t.TempDir()
		n, twin := newSharingNode(t, share, 2), newSharingNode(t, share, 2)
		n.Config.Destinations[0].Retention.Count = new(4)
		n.takeMany(3)
		twin.time = n.time
		twin.take()
		n.time = n.time.Add(time.Hour)
		n.take()
		n.forgetLedger()
		n.takeMany(4)
		wantHours(t, share, 4, 6, 7, 8, 9)
	})
	t.Run("but not those of a predecessor", func(t *testing.T) {
		share := t.TempDir()
		predecessor, n := newSharingNode(t, share, 2), newSharingNode(t, share, 2)
		predecessor.take()
		n.time = predecessor.time
		n.take()
		n.forgetLedger()
		n.takeMany(2)
		wantHours(t, share, 1, 3, 4)
	})
}
