package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps a working Pod in place while its successor would find no server at a new address.

const (
	// connectionRetryInterval is the delay before a waiting commit connects again.
	connectionRetryInterval = 30 * time.Second
	// socketPollInterval is how often a change looks for the socket of a KMS plugin that it has started.
	socketPollInterval = 2 * time.Second
)

// asksHost reports whether the checks that ask the node apply to a change. Like a rehearsal, they judge only a new commit on a
// node that works. During a bootstrap, paths and servers may appear only after the first Pods.
func (p *plan) asksHost(store *state.Store) bool {
	return p.kind == state.KindUpdate && p.isCommit() && !p.isHeldAtTarget(store)
}

// checkConnections delays a commit, without blame, while nothing listens at an address that the commit introduces.
func (pf *preflight) checkConnections(ctx context.Context, p *plan) error {
	if !p.asksHost(pf.store) {
		return nil
	}
	last := pf.store.LastSync()
	wasDelayed := last.Wait != nil && last.Wait.Check == lifecycle.CheckConnection && last.Desired != nil && last.Desired.Digest == p.next.Digest
	objections := guard.CheckConnections(ctx, pf.describeChange(p), pf.host, wasDelayed)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	refusal, isDelayed := errors.AsType[*guard.Error](p.checkObjections(objections...))
	if !isDelayed {
		return nil
	}
	reason := fmt.Sprintf("%s is waiting because nothing listens at a new address; nothing was changed:\n%s", p.subject(), refusal.Details())
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckConnection, Reason: reason, RetryAt: time.Now().Add(connectionRetryInterval)}}
}

// awaitKMSSockets keeps a working API server until the plugins that the change has started so far have created the new sockets of
// its successor. A plugin without a readiness probe is healthy before that, so it gets another health deadline.
func (ins *installer) awaitKMSSockets(ctx context.Context, checker *healthChecker, change manifestdir.Change) error {
	in := checker.in
	hold := ins.store.Holds().Node
	isRollback := hold != nil && hold.Revision == in.To.Digest
	if in.Kind != state.KindUpdate || isRollback || !isAPIServerStop(change) {
		return nil
	}
	scan, err := ins.dir.Scan()
	if err != nil {
		return err
	}
	remaining := guard.Change{Before: scan.Pods(), Confirmed: in.FromManifests, After: in.set, ReadFile: ins.readFile}
	deadline := time.Now().Add(ins.settings.HealthTimeout)
	for hasWaited := false; ctx.Err() == nil; hasWaited = true {
		objections := guard.RemoveOverridden(guard.CheckKMSSockets(remaining, ins.host), in.Overrides)
		// Once the wait has begun, a moment of unreadiness does not give up the API server.
		if len(objections) == 0 || (!hasWaited && !checker.stopsWorkingPod(ctx, change)) {
			break
		}
		if !time.Now().Before(deadline) {
			return &health.UnhealthyError{Reason: fmt.Sprintf("Pod %s was not changed, because no KMS plugin created its socket within %s; "+
				"push a fix, or run `perch retry` after a repair or an override:\n%s",
				change.Pod(), window.FormatDuration(ins.settings.HealthTimeout), (&guard.Error{Objections: objections}).Details())}
		}
		if !hasWaited {
			ins.waiter.ReportProgress("waiting for the new KMS socket of " + change.Pod() + ins.timeoutSuffix())
		}
		ins.waiter.Sleep(ctx, socketPollInterval)
	}
	return context.Cause(ctx)
}
