package etcd

import (
	"fmt"
	"strconv"

	"github.com/perch-gitops/perch/sync/state"
)

// DescribeLoss returns why the data at next cannot have grown from that at last, or an empty string. An empty etcd usually
// has the same cluster ID, because that depends only on its flags.
func DescribeLoss(last, next state.DataPosition) string {
	switch {
	case last.ClusterID != next.ClusterID:
		return fmt.Sprintf("its cluster ID changed from %s to %s", last.ClusterID, next.ClusterID)
	case last.Revision > next.Revision:
		return fmt.Sprintf("its revision fell from %d to %d", last.Revision, next.Revision)
	}
	return ""
}

// WasRestored reports whether `perch etcd restore`, or its --undo, has led from one position to the other.
func WasRestored(stateDir string, last, next state.DataPosition) bool {
	if last.ClusterID == next.ClusterID {
		return false
	}
	// A node that has joined after a restore has no journal of it. No cluster that started empty gets this far in the meantime.
	if next.Revision > max(last.Revision, MinRevisionBump) {
		return true
	}
	journal, err := state.ReadRestore(stateDir)
	if err != nil || journal == nil {
		return false
	}
	restoredID := strconv.FormatUint(journal.ClusterID, 16)
	if journal.IsUndo {
		return last.ClusterID == restoredID
	}
	return next.ClusterID == restoredID
}
