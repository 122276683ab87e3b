package restore

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// These are the cluster IDs by which the tests recognize data.
const (
	oldCluster      = 1
	restoredCluster = 2
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeMember writes a member directory whose database and write-ahead log both name a cluster.
func writeMember(t *testing.T, memberPath, walPath string, clusterID uint64) {
	t.Helper()
	metadata := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), clusterID)
	record := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 1)
	record = protowire.AppendBytes(protowire.AppendTag(record, 3, protowire.BytesType), metadata)
	segment := append(binary.LittleEndian.AppendUint64(nil, uint64(len(record))), append(record, make([]byte, 8)...)...)
	check(t, errors.Join(
		os.MkdirAll(filepath.Join(memberPath, "snap"), 0o700),
		os.MkdirAll(walPath, 0o700),
		os.WriteFile(filepath.Join(memberPath, "snap", "db"), []byte{byte(clusterID)}, 0o600),
		os.WriteFile(filepath.Join(walPath, "0-0.wal"), segment, 0o600),
		os.WriteFile(filepath.Join(walPath, "1-9.wal"), segment, 0o600),
	))
}

func walPath(j state.Restore, subdir string) string {
	if j.WALDir != "" {
		return filepath.Join(j.WALDir, subdir)
	}
	return filepath.Join(j.DataDir, subdir, memberDir, "wal")
}

func wantCluster(t *testing.T, j state.Restore, subdir string, want uint64) {
	t.Helper()
	database, _ := os.ReadFile(filepath.Join(j.DataDir, subdir, memberDir, "snap", "db")) // A missing file is reported below.
	segments, _ := filepath.Glob(filepath.Join(walPath(j, subdir), "*.wal"))
	if got := etcd.ReadClusterID(walPath(j, subdir)); got != want || string(database) != string(rune(want)) || len(segments) != 2 {
		t.Errorf("%q has the database %v and %d segments of cluster %d, want all of cluster %d", subdir, database, len(segments), got, want)
	}
}

// newStoppedRunner returns a runner whose control plane has stopped, with the new data ready beside the old.
func newStoppedRunner(t *testing.T, hasSeparateWAL bool) *Runner {
	t.Helper()
	r := &Runner{journal: &state.Restore{DataDir: t.TempDir(), Incoming: "perch-restore-1", Outgoing: "before-1", Original: "before-1"}}
	r.machine.Config.State.Dir = t.TempDir()
	j := r.journal
	if hasSeparateWAL {
		j.WALDir = t.TempDir()
	}
	writeMember(t, filepath.Join(j.DataDir, memberDir), walPath(*j, ""), oldCluster)
	restored := filepath.Join(j.DataDir, j.Incoming, "work", memberDir)
	writeMember(t, restored, filepath.Join(restored, "wal"), restoredCluster)
	check(t, stageData(*j, restored, owner{os.Getuid(), os.Getgid()}))
	check(t, r.advance(state.RestoreStopped))
	return r
}

// swapUntil runs swapData until its nth write fails, and then reads the journal as the next process would.
func swapUntil(t *testing.T, r *Runner, n int) (isFinished bool) {
	t.Helper()
	durable.FaultHook = func(string) error {
		if n--; n < 0 {
			return errors.New("killed")
		}
		return nil
	}
	err := r.swapData()
	durable.FaultHook = nil
	var readErr error
	r.journal, readErr = state.ReadRestore(r.machine.Config.State.Dir)
	check(t, readErr)
	return err == nil
}

func TestRunner_SwapsDataDespiteInterruptions(t *testing.T) {
	for name, hasSeparateWAL := range map[string]bool{"one directory": false, "a separate WAL directory": true} {
		t.Run(name, func(t *testing.T) {
			for n := 0; ; n++ {
				continued, undone := newStoppedRunner(t, hasSeparateWAL), newStoppedRunner(t, hasSeparateWAL)
				isFinished := swapUntil(t, continued, n)
				if continued.journal.Phase != state.RestoreMovedIn {
					check(t, continued.swapData())
				}
				wantCluster(t, *continued.journal, "", restoredCluster)
				wantCluster(t, *continued.journal, "before-1", oldCluster)

				swapUntil(t, undone, n)
				if !hasOriginalData(*undone.journal) {
					t.Fatalf("after %d writes, the old data is not found", n)
				}
				undo := *undone.journal
				undo.Incoming, undo.Outgoing = undo.Original, "undone-1"
				undo.Phase = state.RestoreBegun
				check(t, undone.begin(undo))
				check(t, undone.advance(state.RestoreStopped))
				check(t, undone.swapData())
				wantCluster(t, undo, "", oldCluster)
				wantCluster(t, undo, "undone-1", restoredCluster)
				if isFinished {
					if n < 2 {
						t.Errorf("only %d writes were interrupted", n)
					}
					return
				}
			}
		})
	}
}

func TestRunner_KeepsTheOldDataIfTheNewIsGone(t *testing.T) {
	r := newStoppedRunner(t, false)
	check(t, os.RemoveAll(filepath.Join(r.journal.DataDir, r.journal.Incoming)))
	if err := r.swapData(); err == nil {
		t.Error("the swap has succeeded")
	}
	wantCluster(t, *r.journal, "", oldCluster)
}

func TestRunner_NeverFinishesTheSwapWithoutData(t *testing.T) {
	r := newStoppedRunner(t, false)
	check(t, errors.Join(moveData(*r.journal, "", r.journal.Outgoing), r.advance(state.RestoreMovedOut)))
	check(t, os.RemoveAll(filepath.Join(r.journal.DataDir, r.journal.Incoming)))
	if err := r.swapData(); err == nil || r.journal.Phase != state.RestoreMovedOut {
		t.Errorf("error = %v, phase = %s; etcd would start empty", err, r.journal.Phase)
	}
}
