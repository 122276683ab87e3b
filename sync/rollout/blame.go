package rollout

import (
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides what becomes of a revision that is rolled back. state.Rollback stores one of three verdicts in two fields:
//
//	Verdict    Cause of the rollback                            Decided by                   The revision then
//	Blameless  An operator's request                            Rollout.RollBack             may start again at once
//	           A wait for etcd or a peer, another tool's edit   a ledger.BlamelessError
//	(neither)  A full disk, a lost image, a crashing agent      other errors                 backs off
//	           Unhealthy Pods while etcd had no quorum          outageWatch.excuse
//	           The first failure of the endpoint or admission   package clusterchecks
//	           The first lockout of the agent                   package clusterchecks
//	Blamed     A spent start budget, any other failed check     assignBlame                  is blocked if isToBlame,
//	           The same check of the cluster has failed twice   assignBlame                  and otherwise backs off
//	           The API server crashes after the confirmation    Rollout.BeginLateRollback
//	           The rollback has brought the endpoint back       BlameIfEndpointReturns
//	           The rollback has restored the agent's access     BlameIfAccessReturns
//
// Blamed is thus only a suspicion, which the rollback must confirm by making the node healthy.

// assignBlame gives the verdict when a rollback starts. earlier is the backoff from the last attempt at the revision, or nil.
func assignBlame(t *ledger.Change, cause error, earlier *state.Rejection) {
	unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](cause)
	t.Rollback.Blamed = isUnhealthy && !unhealthy.IsExternal
	t.Rollback.Blameless = errors.As(cause, new(*ledger.BlamelessError))
	hasFailedTwice := earlier != nil && earlier.Check != "" && earlier.Check == t.Rollback.Check
	if hasFailedTwice {
		t.Rollback.Blamed = earlier.Check != state.CheckQuorum || mayCauseOutage(t)
	}
}

// isToBlame reports whether a rolled-back revision should be blocked once the node is healthy without it.
func isToBlame(t *ledger.Change, confirmed *state.Origin) bool {
	if !t.Rollback.Blamed || t.IsDegraded() {
		return false
	}
	if isTargetConfirmed := confirmed != nil && confirmed.Digest == t.To.Digest; isTargetConfirmed {
		return false
	}
	wasChangedPodUnhealthy := slices.ContainsFunc(t.ToManifests, func(m render.Manifest) bool {
		return t.Baseline[m.File] != "" && !manifestset.Contains(t.FromManifests, m)
	})
	from := manifestset.WithoutFilesOf(t.FromManifests, manifestset.StandIns(t.FromManifests)) // An inactive stand-in is no evidence of health.
	// If every Pod was unhealthy before the change, the same cause may have affected a new Pod.
	wasAnyPodHealthy := slices.ContainsFunc(from, func(m render.Manifest) bool { return t.Baseline[m.File] == "" })
	return !wasChangedPodUnhealthy && wasAnyPodHealthy
}

// blockRevisions blocks the revisions whose rollback an operator has interrupted. They were only backing off, but the
// node has now become healthy without them.
func blockRevisions(stored *state.State, digests []string) {
	for _, digest := range digests {
		if i := slices.IndexFunc(stored.Deferred, func(r state.Rejection) bool { return r.Digest == digest }); i >= 0 {
			rejection := stored.Deferred[i]
			rejection.Until = time.Time{}
			rejection.Failures = 0
			stored.Reject(rejection)
		}
	}
}
