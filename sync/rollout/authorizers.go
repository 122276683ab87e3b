package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file delays a commit whose API server would fail the requests of ordinary users, because an authorizer gives no
// decision. Like an admission backend, the authorizer may be down only for now, so the commit is not blamed.

// checkAuthorizers delays a revision whose authorizers have failed in its last rehearsal, until it is due for another.
func (pf *preflight) checkAuthorizers(_ context.Context, p *plan) error {
	failure := pf.rehearsals.findAuthorizerFailure(p.next)
	if failure == "" {
		return nil
	}
	advice := formatOverrideAdvice("to skip this check, which may lock out administrators, but not the agent",
		guard.RehearsalCheck.OverrideFor(p.next.ContentID, rehearsal.CheckAuthorizers))
	return pf.awaitNextRehearsal(p, fmt.Sprintf(
		"revision %s of commit %s is waiting because an authorizer of its API server does not work: %s\n"+
			"start the authorization webhook, push its correct address, or make it allow or deny the unknown user %s; "+
			"perch tries again every five minutes, and after `perch retry`\n%s",
		p.next.Short(), p.next.ShortCommit(), failure, temppod.OrdinaryUser, advice))
}

// findAuthorizerFailure returns the stored failure for which a revision waits, or an empty string.
func (rs *rehearsals) findAuthorizerFailure(next state.Revision) string {
	last := rs.store.State().Rehearsal
	if last == nil || last.Digest != next.Digest || slices.Contains(listOverriddenChecks(next), rehearsal.CheckAuthorizers) {
		return ""
	}
	return last.AuthorizerFailure
}

// updateAuthorizerFailure returns the failure for which a revision waits after a rehearsal. An attempt without a verdict
// is no evidence that the authorizer has started.
func (rs *rehearsals) updateAuthorizerFailure(next state.Revision, results rehearsal.Results) string {
	for _, result := range results {
		if result.HasWorkingAuthorizers || result.AuthorizerFailure != "" {
			return result.AuthorizerFailure
		}
	}
	return rs.findAuthorizerFailure(next)
}
