package restore

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRunner_UndoesOnlyToCompleteData(t *testing.T) {
	const (
		older, kept  = "before-20260101-000000", "before-20260102-000000"
		incomplete   = "has no complete data from before restore"
		nothing      = "there is no restore to undo"
		replaced     = "has been replaced or moved"
		otherCluster = 3
	)
	// Each row starts from a finished restore. Its maps go from a subdirectory, of which "" is etcd's own place, to a cluster.
	afterRestore := map[string]uint64{"": restoredCluster, kept: oldCluster}
	for _, test := range []struct {
		name    string
		data    map[string]uint64
		removed string
		edit    func(*state.Restore)
		// wantKept has the database from before the restore, and wantIncoming the data that the undo moves in.
		wantKept, wantIncoming, wantOutgoing string
		wantClusterID                        uint64
		want                                 string
	}{
		{name: "complete data", data: afterRestore, wantKept: kept, wantIncoming: kept},
		{name: "a lost database", data: afterRestore, removed: kept + "/member/snap/db", want: incomplete},
		{name: "a lost write-ahead log", data: afterRestore, removed: kept + "/member/wal", want: incomplete},
		{name: "no old data", data: map[string]uint64{"": restoredCluster}, want: incomplete},
		{name: "replaced data", data: map[string]uint64{"": otherCluster, kept: oldCluster}, want: replaced},
		{name: "moved data", data: afterRestore, edit: func(j *state.Restore) { j.DataDir += "-old" }, want: replaced},
		{name: "a second undo", data: afterRestore, edit: func(j *state.Restore) { j.Command = undoCommand }, want: nothing},
		{
			name: "a second undo with older data", data: map[string]uint64{"": restoredCluster, older: oldCluster},
			edit:     func(j *state.Restore) { j.Command, j.ClusterID = undoCommand, otherCluster },
			wantKept: older, wantIncoming: older, wantClusterID: otherCluster,
		},
		{
			name: "a second undo after a swap", data: map[string]uint64{"": restoredCluster, older: oldCluster},
			edit:     func(j *state.Restore) { j.Command, j.ClusterID, j.IsUndo = undoCommand, otherCluster, true },
			wantKept: older, wantIncoming: older,
		},
		{name: "a restore that has moved nothing", data: map[string]uint64{"": oldCluster}, edit: func(j *state.Restore) { j.Phase = state.RestoreBegun }},
		{
			name: "a restore that has replaced an unfinished one", data: afterRestore,
			edit:     func(j *state.Restore) { j.Phase, j.Outgoing = state.RestoreBegun, "abandoned-1" },
			wantKept: kept, wantIncoming: kept,
		},
		{
			name: "a canceled undo", data: afterRestore,
			edit:     func(j *state.Restore) { j.Command = cancelCommand },
			wantKept: kept, wantIncoming: kept,
		},
		{
			name: "a cancellation that has moved nothing", data: map[string]uint64{"": oldCluster},
			edit:         func(j *state.Restore) { j.Phase, j.Command = state.RestoreBegun, cancelCommand },
			wantOutgoing: "staged-1",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := &plan{journal: state.Restore{DataDir: t.TempDir()}}
			j := state.Restore{
				DataDir: p.journal.DataDir, Phase: state.RestoreFinished, Incoming: "staged-1", Outgoing: kept, Original: kept,
				ClusterID: restoredCluster, IncomingClusterID: restoredCluster,
			}
			for subdir, cluster := range test.data {
				writeMember(t, filepath.Join(j.DataDir, subdir, memberDir), walPath(j, subdir), cluster)
			}
			check(t, etcd.MarkRestoreData(j, ""))
			if test.removed != "" {
				check(t, os.RemoveAll(filepath.Join(j.DataDir, test.removed)))
			}
			if test.edit != nil {
				test.edit(&j)
			}

			next, gotKept, err := (&Runner{journal: &j}).newUndoJournal(p)
			if wantRefusal(t, err, test.want); err != nil {
				return
			}
			hasOutgoing := strings.HasPrefix(next.Outgoing, cmp.Or(test.wantOutgoing, "undone-"))
			hasClusterID := next.ClusterID == cmp.Or(test.wantClusterID, restoredCluster)
			if gotKept != test.wantKept || next.Incoming != test.wantIncoming || !hasOutgoing || !hasClusterID {
				t.Errorf("the database is in %q, and the journal is %+v", gotKept, next)
			}
		})
	}
	t.Run("no restore", func(t *testing.T) {
		_, _, err := (&Runner{}).newUndoJournal(&plan{})
		wantRefusal(t, err, nothing)
	})
}
