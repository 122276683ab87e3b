package agent

import (
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file tracks whether the node can fetch from source.url. One that cannot does not know whether it is up to date.

// trackFetchFailure returns the failure after a fetch, or nil if source.url has offered a commit, even one that is refused.
func trackFetchFailure(previous *state.FetchFailure, fetch fetchResult) *state.FetchFailure {
	if !fetch.isComplete {
		return previous
	}
	err := fetch.err
	if fetch.commit != nil {
		err = fetch.commit.fallback
	}
	if err == nil || isRefusedBySource(err) {
		return nil
	}
	failure := state.FetchFailure{Since: state.Now()}
	if previous != nil && !previous.Since.After(state.Now()) { // The clock may have been set back.
		failure = *previous
	}
	failure.IsCredentialRejected = failure.IsCredentialRejected || gitsrc.IsCredentialRejected(primaryError(err))
	return &failure
}

// fetchWarnings omits the error, which changes from one poll to the next, and which the status shows anyway.
func fetchWarnings(failure *state.FetchFailure) []state.Warning {
	switch {
	case failure == nil:
		return nil
	case failure.IsCredentialRejected:
		return state.NewWarnings(state.WarningSource, lifecycle.Advice{
			Problem: "the Git server rejects the node's credential",
			Fix:     "replace the credential that source.auth names, and run `perch sync --wait`",
		})
	case time.Since(failure.Since) >= faults.OutageDelay:
		return state.NewWarnings(state.WarningSource, lifecycle.Advice{
			Problem: "the node keeps failing to fetch from its Git server",
			Fix:     "run `perch sync --wait` to see why",
		})
	default:
		return nil
	}
}
