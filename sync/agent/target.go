package agent

import (
	"slices"

	"github.com/perch-gitops/perch/sync/state"
)

// target identifies the revision that a node should run.
type target int

const (
	// targetConfirmed is the revision that the node already runs. Only drift is repaired.
	targetConfirmed target = iota
	// targetCommit is the revision of the newest commit.
	targetCommit
	// targetPinned is the revision that an operator has chosen with `perch rollback`.
	targetPinned
)

// desiredTarget selects the revision that the node should run. commit is nil if Git has not been polled.
//
// A held node can still get targetCommit. The preflight checks then report that the commit waits for the hold.
func desiredTarget(stored state.State, holds state.Holds, commit *PollResult) target {
	switch {
	case isPinPending(stored, holds) && !hasPinFailed(stored, holds):
		return targetPinned
	case commit != nil && commit.Err == nil:
		return targetCommit
	default:
		return targetConfirmed
	}
}

// pinnedDigest returns the digest of the revision that an operator has pinned, or an empty string.
func pinnedDigest(holds state.Holds) string {
	if holds.Node == nil {
		return ""
	}
	return holds.Node.Revision
}

// isPinPending reports whether a revision is pinned that the node has not reached yet.
func isPinPending(stored state.State, holds state.Holds) bool {
	digest := pinnedDigest(holds)
	isReached := stored.InProgress == nil && stored.Confirmed != nil && stored.Confirmed.Digest == digest
	return digest != "" && !isReached
}

// hasPinFailed reports whether the pinned revision has proved unhealthy. It is not tried again, because each attempt
// would be an outage. After other failures, such as a full disk, it is retried with backoff.
func hasPinFailed(stored state.State, holds state.Holds) bool {
	failure := pinFailure(stored, holds)
	return failure != nil && failure.Unhealthy
}

// pinFailure returns the last failure of the pinned revision. It returns nil if there is none, or if a change to that
// revision is still in progress.
func pinFailure(stored state.State, holds state.Holds) *state.Rejection {
	digest := pinnedDigest(holds)
	if stored.InProgress != nil && stored.InProgress.To.Digest == digest {
		return nil
	}
	i := slices.IndexFunc(stored.Deferred, func(r state.Rejection) bool { return r.Digest == digest })
	if i < 0 {
		return nil
	}
	return &stored.Deferred[i]
}

// isChangeUnwanted reports whether an operator has pinned another revision than the one that the change in progress
// leads to.
func isChangeUnwanted(stored state.State, holds state.Holds) bool {
	digest := pinnedDigest(holds)
	return stored.InProgress != nil && digest != "" && stored.InProgress.To.Digest != digest
}

// canPinReplaceChange reports whether the pinned revision can start at once, in place of an unwanted change. Rolling
// that change back first could take a whole health deadline, and would restart its Pods once more.
func canPinReplaceChange(stored state.State, holds state.Holds) bool {
	if !isChangeUnwanted(stored, holds) || holds.Node.File != "" {
		return false
	}
	return !stored.InProgress.IsRollingBack() && !stored.IsRollbackTarget(holds.Node.Revision)
}
