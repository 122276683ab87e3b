package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

const resetWarning = "etcd may have lost its data"

func TestManager_KeepsTheBackupsFromBeforeALossOfData(t *testing.T) {
	for reason, lose := range map[string]func(*node){
		"its revision fell from 100 to 5":    func(n *node) { n.member.set(1, newSnapshot(n.t, 5)) },
		"its cluster ID changed from 1 to 2": func(n *node) { n.member.set(2, newSnapshot(n.t, 500)) },
		"its revision fell from 100 to 6": func(n *node) { // The loss coincides with an upgrade of perch.
			n.forgetLedger()
			n.member.set(1, newSnapshot(n.t, 6))
		},
	} {
		t.Run(reason, func(t *testing.T) {
			share := t.TempDir()
			n := newSharingNode(t, share, 4)
			prove := func(path string) {
				n.editRecord(func(record *state.Backups) {
					record.Proven = append(record.Proven, state.Drill{Backup: filepath.Base(path)})
				})
			}
			prove(n.take())
			n.takeMany(4)
			n.wantWarning(resetWarning, false)
			lose(n)
			n.Config.Retention.Count = new(1)
			n.take()
			prove(n.take())
			wantHours(t, n.Dir(), 1, 3, 4, 5, 7)
			wantHours(t, share, 1, 3, 4, 5, 7)
			n.wantWarning(reason, true)

			entries, err := n.List(t.Context())
			check(t, err)
			for _, entry := range entries {
				if entry.IsKept && entry.Location == n.Dir() {
					check(t, os.Remove(filepath.Join(n.Dir(), entry.Name)))
				}
			}
			prove(n.take())
			n.wantWarning(resetWarning, false)
			wantHours(t, share, 1, 3, 4, 5, 7, 8)
		})
	}
}

func TestManager_ExcusesOnlyTheRestoreItself(t *testing.T) {
	n := newSharingNode(t, t.TempDir(), 1)
	moveTo := func(clusterID, revision uint64, wantWarning bool) {
		t.Helper()
		n.member.set(clusterID, newSnapshot(t, revision))
		n.take()
		n.wantWarning(resetWarning, wantWarning)
	}
	n.take()
	check(t, state.SaveRestore(n.StateDir, state.Restore{Phase: state.RestoreFinished, ClusterID: 0xab}))
	moveTo(0xab, 9000, false)
	check(t, state.SaveRestore(n.StateDir, state.Restore{Phase: state.RestoreFinished, ClusterID: 0xab, IsUndo: true}))
	moveTo(1, 100, false)
	wantHours(t, n.Dir(), 3)
	moveTo(1, 5, true)

	check(t, state.SaveRestore(n.StateDir, state.Restore{Phase: state.RestoreFinished, ClusterID: 0xcd}))
	moveTo(0xcd, 9000, false)
	moveTo(1, 5, true)
	wantHours(t, n.Dir(), 3, 5, 6)
}

func TestManager_RecognizesARestoreOnAnotherNode(t *testing.T) {
	const restored = 1_800_000_000_000
	for name, test := range map[string]struct {
		before, after uint64
		wantWarning   bool
	}{
		"the first restore":                    {before: 100, after: restored},
		"another restore a minute later":       {before: restored, after: restored + 60_000},
		"an empty cluster after a restore":     {before: restored, after: 5, wantWarning: true},
		"the stale data of an earlier restore": {before: restored + 60_000, after: restored, wantWarning: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSharingNode(t, t.TempDir(), 1)
			n.member.set(1, newSnapshot(t, test.before))
			n.take()
			n.member.set(2, newSnapshot(t, test.after))
			n.take()
			n.wantWarning(resetWarning, test.wantWarning)
		})
	}
}

func TestManager_PrunesNothingWithoutItsLedger(t *testing.T) {
	share := t.TempDir()
	n := newSharingNode(t, share, 1)
	n.take()
	writeFile(t, filepath.Join(n.StateDir, "backup-ledger.json"), "damaged")
	_, takeErr := n.Take(t.Context())
	copied, copyErr := n.Copy(t.Context(), n.Config.Destinations)
	if takeErr == nil || copyErr == nil || len(copied) != 1 {
		t.Errorf("Take() = %v, Copy() = %q, %v; want a copy and two errors", takeErr, copied, copyErr)
	}
	wantHours(t, n.Dir(), 1, 2)
	wantHours(t, share, 1, 2)
}
