//go:build e2e

package etcdmembers

import (
	"errors"
	"os"
	"testing"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func TestEndReplacedRestore_TellsItsDataFromANewMemberWithTheSameIDs(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			m := newCluster(t, version).members[0]
			stateDir := t.TempDir()
			wantEnded := func(when string, want bool) {
				t.Helper()
				isEnded, err := etcd.EndReplacedRestore(stateDir)
				if restoreErr := state.CheckNoRestore(stateDir); err != nil || isEnded != want || (restoreErr == nil) != want {
					t.Fatalf("%s: EndReplacedRestore() = %t, %v, and then %v; want %t", when, isEnded, err, restoreErr, want)
				}
			}
			clusterID := m.status(t).GetHeader().GetClusterId()
			journal := state.Restore{Phase: state.RestoreMovedIn, IsUndo: true, DataDir: m.data(), IncomingClusterID: clusterID}
			m.kill()
			if err := errors.Join(etcd.MarkRestoreData(journal, ""), state.SaveRestore(stateDir, journal)); err != nil {
				t.Fatal(err)
			}
			m.start(t)
			m.ready(t)
			wantEnded("etcd runs on the marked data", false)

			m.kill()
			if err := os.RemoveAll(m.data()); err != nil {
				t.Fatal(err)
			}
			wantEnded("the data is missing", false)

			m.start(t)
			m.ready(t)
			if got := m.status(t).GetHeader().GetClusterId(); got != clusterID {
				t.Fatalf("the new cluster has the ID %x, want %x again", got, clusterID)
			}
			unlock, err := state.LockRestore(stateDir)
			if err != nil {
				t.Fatal(err)
			}
			wantEnded("a command is running", false)
			if err := unlock(); err != nil {
				t.Fatal(err)
			}
			wantEnded("the data is replaced", true)
		})
	}
}
