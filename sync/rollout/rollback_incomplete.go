package rollout

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file describes a rollback that has left a part of the failed revision in place. No report of it may claim that the
// old revision is back.

// explainFailedWrites returns the error of a rollback with the files that it could not write, or nil if there are none. The
// manifest directory is the evidence, because many errors can end a rollback early.
func (r *Rollout) explainFailedWrites(t *ledger.Change, cause error) error {
	changes, err := r.ledger.PendingChanges(t.Transaction)
	if err != nil {
		return fmt.Errorf("the rollback could not read %s, so the failed version may still run; repair that disk: %w", r.dir.Path(), cause)
	}
	var files []string
	for _, change := range changes {
		wasRemoved := change.Old == nil && t.ToManifests.Of(change.File) == nil
		isFailedVersion := change.Old != nil && !manifestset.Contains(t.FromManifests, *change.Old) &&
			(manifestset.Contains(t.ToManifests, *change.Old) || manifestset.Contains(t.ReplacedManifests, *change.Old))
		if wasRemoved || isFailedVersion {
			files = append(files, filepath.Join(r.dir.Path(), change.File))
		}
	}
	if len(files) == 0 {
		return nil
	}
	return fmt.Errorf("the rollback could not write %s, so the failed version still runs; if a write has failed, free up space or repair that disk: %w",
		strings.Join(files, " and "), cause)
}

// newIncompleteRollbackError describes a rollback that has an obstacle.
func newIncompleteRollbackError(change state.Transaction) error {
	var condition string
	switch change.RollbackObstacle() {
	case state.ObstacleImages:
		condition = "its images are available; restore access to the registry, load the images manually or push a fix"
	case state.ObstacleQuorum:
		condition = "etcd can spare this node's member; bring the missing member back, replace it, or push a fix that leaves etcd as it is"
	case state.ObstacleSpace:
		condition = "the kubelet can start Pods again; free up disk space"
	case state.ObstacleRuntime:
		condition = "this node can start a container; " + lifecycle.RuntimeAdvice + "; " + lifecycle.ForceRollbackAdvice
	default:
		condition = "it can write its files"
	}
	return fmt.Errorf("degraded: the rollback to revision %s is incomplete and continues when %s. Cause: %s\nReason for the rollback: %s",
		change.From.Short(), condition, change.Rollback.DegradedReason, change.Rollback.Describe())
}
