package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
)

// This file delays a commit whose API server would deny every Pod, because its admission backend refuses the connection. The
// backend may be down only for now, so the commit is not blamed.

// backendRetryInterval is the time between two rehearsals of such a commit. Each takes a rollout slot, and two API servers.
const backendRetryInterval = 5 * time.Minute

// checkAdmissionBackend delays a revision whose last rehearsal has met a refused connection, until it is due for another.
func (pf *preflight) checkAdmissionBackend(_ context.Context, p *plan) error {
	refusal := pf.rehearsals.findBackendRefusal(p.next)
	if refusal == "" {
		return nil
	}
	override := guard.RehearsalCheck.OverrideFor(p.next.ContentID, rehearsal.CheckNewPods)
	reason := fmt.Sprintf("revision %s of commit %s is waiting because its API server cannot reach an admission backend: %s\n"+
		"start the backend, or push its correct address; perch tries again every five minutes, and after `perch retry`\n%s",
		p.next.Short(), p.next.ShortCommit(), refusal, formatOverrideAdvice("to apply it anyway, and get no new Pods for now", override))
	return pf.awaitNextRehearsal(p, reason)
}

// awaitNextRehearsal delays a revision whose stored rehearsal has found a backend down, unless another one is due, or the
// revision needs none.
func (pf *preflight) awaitNextRehearsal(p *plan, reason string) error {
	rehearsedAt := pf.store.State().Rehearsal.Time
	if !pf.rehearsals.needsRehearsal(p) || time.Since(rehearsedAt).Abs() >= backendRetryInterval {
		return nil
	}
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckConnection, Reason: reason, RetryAt: rehearsedAt.Add(backendRetryInterval)}}
}

// findBackendRefusal returns the stored denial for which a revision waits, or an empty string.
func (rs *rehearsals) findBackendRefusal(next state.Revision) string {
	last := rs.store.State().Rehearsal
	if last == nil || last.Digest != next.Digest || slices.Contains(listOverriddenChecks(next), rehearsal.CheckNewPods) {
		return ""
	}
	return last.BackendRefusal
}

// updateBackendRefusal returns the denial for which a revision waits after a rehearsal. One of many attempts is bound to be
// inconclusive, which is no evidence that the backend has started.
func (rs *rehearsals) updateBackendRefusal(next state.Revision, results rehearsal.Results) string {
	for _, result := range results {
		if result.HasAdmissionVerdict {
			return result.BackendRefusal
		}
	}
	return rs.findBackendRefusal(next)
}
