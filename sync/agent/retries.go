package agent

import (
	"context"
	"slices"
)

// handleRetries unblocks the revisions that an operator wants to retry. If retryImages is true, it also ends the
// backoff of failed image pulls.
//
// The request is removed last, so that a crash does not lose it. A request that cannot be removed is still handled
// only once, since a bad revision would otherwise be retried forever.
func (a *Agent) handleRetries(ctx context.Context, retryImages bool) error {
	digests := a.pendingRetries()
	if !retryImages && len(digests) == 0 {
		return nil
	}
	unblocked, err := a.Rollout.Retry(digests)
	if err != nil {
		return err
	}
	for _, origin := range unblocked {
		a.Log.WithField("digest", origin.Short()).WithField("commit", origin.ShortCommit()).Info("unblocked revision for a retry")
	}
	if err := a.Store.RemoveRetries(digests); err != nil {
		a.handledRetries = append(a.handledRetries, digests...)
		a.Log.WithError(err).Error("failed to remove the retry request; until it is removed, retrying the same revision has no effect")
	}
	if len(unblocked) > 0 && a.Store.State().InProgress == nil { // A change in progress must not wait for the cluster.
		a.fleet.reportRetry(ctx)
	}
	return nil
}

// pendingRetries returns the digests of the revisions that an operator wants to retry. After `perch retry --fleet`,
// the agent itself records them at the end of a sync.
func (a *Agent) pendingRetries() []string {
	return slices.DeleteFunc(a.Store.Retries(), func(digest string) bool { return slices.Contains(a.handledRetries, digest) })
}
