package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

// kubeletRetryInterval is how often a revision checks whether a kubelet has finished starting.
const kubeletRetryInterval = 10 * time.Second

// kubeletChecker decides whether the kubelet is fit for a change.
type kubeletChecker struct {
	node  Node
	store *state.Store
	// waits records, by digest, since when each revision has been waiting for a kubelet that is starting. A commit takes
	// turns with a restart or a drift repair, which have the digest of the confirmed revision.
	waits map[string]time.Time
}

// checkKubelet verifies that the kubelet will apply the change, and that the node's health can be checked afterwards.
func (k *kubeletChecker) checkKubelet(ctx context.Context, p *plan) error {
	err := k.node.CheckReachable(ctx, p.inPlace)
	isInitializing := errors.Is(err, health.ErrKubeletInitializing)
	switch {
	case err == nil:
		clear(k.waits)
		return nil
	case errors.Is(err, health.ErrNodeNameMismatch):
		return err // No override allows a node to run the manifests of another node.
	case isInitializing && p.hasOnlyAdditions():
		return nil // No old Pod has to terminate.
	case isInitializing && k.store.State().IsAwaitingCluster && p.isForWorker():
		return nil // See stopOutdatedPods.
	case isInitializing && p.replaces != nil:
		return nil // A fix puts no healthy Pod at risk.
	}
	objection := guard.KubeletUnreachable.Object(fmt.Sprintf("%v; perch could not verify the health of the node after the change", err))
	if isInitializing {
		// This may never clear by itself, because the change may be the fix that brings the API server back.
		objection = guard.KubeletNotReady.Object(fmt.Sprintf("%v: it would start a changed Pod but not terminate the old one; restore the API server or the kubelet's "+
			"connection to it; override this only if the API server cannot recover without this change, and restart the kubelet as soon as perch has "+
			"written the manifest; if the kubelet uses a virtual address that is gone, the override does not help: see %s", err, clusterchecks.EndpointRunbookEntry))
	}
	kubeletErr := err
	err = p.checkObjections(objection)
	refusal, isGuardError := errors.AsType[*guard.Error](err)
	switch {
	case err == nil:
		return nil
	case isGuardError && k.store.Holds().Maintenance != nil:
		// The kubelet was restarted on purpose. A refusal would report a good commit as failed to the fleet and to the Git host.
		return newWaitError(lifecycle.CheckMaintenance, fmt.Sprintf("%s is waiting for the kubelet after the maintenance:\n%s", p.subject(), refusal.Details()))
	case isGuardError && k.canAwaitKubelet(p, kubeletErr):
		return newStartingError(p, refusal.Details())
	default:
		return newRefusalError(lifecycle.CheckGuard, err)
	}
}

// explainUnavailable returns the verdict of checkKubelet for a later check that could not observe the node, because the
// kubelet or the runtime has stopped in the meantime. It returns other errors unchanged.
func (k *kubeletChecker) explainUnavailable(ctx context.Context, p *plan, cause error) error {
	if !errors.As(cause, new(*kubelet.UnavailableError)) || ctx.Err() != nil {
		return cause
	}
	return cmp.Or(k.checkKubelet(ctx, p), cause)
}

// newStartingError returns the wait for a kubelet or a runtime that may be starting.
func newStartingError(p *plan, details string) error {
	reason := fmt.Sprintf("%s is waiting up to five minutes for the kubelet or the container runtime, which may be starting:\n%s",
		p.subject(), details)
	retryAt := time.Now().Add(kubeletRetryInterval)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckMaintenance, Reason: reason, RetryAt: retryAt}}
}

// canAwaitKubelet reports whether a plan waits for a kubelet or a runtime that may be starting, rather than being refused.
// That wait has a limit of its own, because a kubelet that keeps crashing has always just started, and one that was stopped
// never returns. `perch rollback` does not wait, because it must print its override at once.
func (k *kubeletChecker) canAwaitKubelet(p *plan, kubeletErr error) bool {
	if !errors.As(kubeletErr, new(*health.StartingError)) || p.next.Source == state.SourceOperator {
		return false
	}
	if k.waits[p.next.Digest].IsZero() {
		k.waits[p.next.Digest] = time.Now()
	}
	return time.Since(k.waits[p.next.Digest]) < health.KubeletStartTimeout
}

func (p *plan) hasOnlyAdditions() bool {
	return !slices.ContainsFunc(p.changes, func(c manifestdir.Change) bool { return c.Action != manifestdir.Add })
}
