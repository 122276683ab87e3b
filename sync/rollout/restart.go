package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// ErrNothingToRestart means that perch owns none of the Pods of a restart.
var ErrNothingToRestart = errors.New("perch manages none of these Pods, or they are stand-ins that are not running")

// Restart describes a restart of Pods whose manifests do not change.
type Restart struct {
	// Pods lists the Pods by namespace/name. If it is empty, all Pods that perch owns are restarted.
	Pods    []string
	Trigger state.Trigger
	// RequestedAt, if not zero, identifies a state.RestartRequest. Unless that is still pending after the checks, which may take
	// minutes, the restart fails with state.ErrRestartNotPending.
	RequestedAt time.Time
	// Windows lists the maintenance windows in which the restart may start. If it is empty, it may start at any time.
	Windows window.Windows
	// IsOverdue is true if a Pod has loaded a certificate that is about to expire. The restart then does not wait for
	// peers that are gone, because the expiry would cause a longer outage.
	IsOverdue bool
	// OnStart, if not nil, is called once the restart is recorded and would therefore survive a crash.
	OnStart func()
}

// Restart replaces Pods with identical ones, in wave order and with the safeguards of an update. There is nothing to roll
// back to, so a Pod that does not become healthy leaves the node degraded. No revision is blocked. It leaves out a Pod that fails
// its rehearsal, and waits for lifecycle.CheckHostFiles if no other remains.
func (r *Rollout) Restart(ctx context.Context, restart Restart, o Options) (lifecycle.Outcome, error) {
	defer r.waiter.useCaller(o.Caller)()
	o.isOverdue = restart.IsOverdue
	p, err := r.planner.planRestart(restart, o)
	if err != nil {
		return lifecycle.Failed, err
	}
	var t *ledger.Change
	if err = runChecks(ctx, p, r.preflight.restartChecks(p)); err == nil {
		t, err = r.beginChange(ctx, p)
	}
	if preflightErr, ok := errors.AsType[*PreflightError](err); ok {
		return preflightErr.Outcome(), err
	}
	if err != nil {
		return lifecycle.Failed, err
	}
	others := r.store.State().StartFailures.Select(manifestset.WithoutFiles(p.inPlace, p.restart.files))
	r.store.SaveStartFailures(others) //nolint:errcheck // The real start supersedes a failed rehearsal, which also expires by itself.
	if restart.OnStart != nil {
		restart.OnStart()
	}
	return r.finishChange(ctx, t, o)
}

// planRestart returns a plan for the confirmed revision in which the selected Pods count as outdated.
func (pl *planner) planRestart(restart Restart, o Options) (*plan, error) {
	owned, err := pl.ledger.OwnedRevision()
	if err != nil {
		return nil, err
	}
	scan, err := pl.dir.Scan()
	if err != nil {
		return nil, err
	}
	active := manifestset.Active(scan, owned.Manifests, false)
	selected := slices.DeleteFunc(slices.Clone(active), func(m render.Manifest) bool {
		return len(restart.Pods) > 0 && !slices.Contains(restart.Pods, m.String())
	})
	if len(selected) == 0 {
		return nil, ErrNothingToRestart
	}
	owned.Windows = restart.Windows
	p := pl.planChange(owned, o)
	hasDrift := len(p.changes) > 0 || len(p.manualUpgrades) > 0
	p.kind = state.KindRestart
	p.restart = &restartPlan{files: manifestset.Files(selected), trigger: restart.Trigger, requestedAt: restart.RequestedAt, hasDrift: hasDrift}
	if p.replaces != nil { // A restart that is repeated also repeats the Pods that the first attempt did not reach.
		for _, file := range ledger.FindPendingRestarts(scan, *p.replaces) {
			p.restart.files = lists.AppendUnique(p.restart.files, file)
		}
	}
	p.changes = scan.WithEdits(p.preservedEdits).WithOutdated(p.restart.files).Plan(manifestset.Union(p.preservedEdits, active), nil)
	return p, nil
}

// restartPlan holds the part of a plan that only a restart has.
type restartPlan struct {
	files       []string
	trigger     state.Trigger
	requestedAt time.Time
	hasDrift    bool
}

// rehearseRestart removes the working Pods that could not start again from a restart. It takes the slot first, because a result
// from before a long wait would prove little.
func (pf *preflight) rehearseRestart(ctx context.Context, p *plan) error {
	if pf.rehearsals.areSkipped {
		return nil
	}
	p.starts.downServers = pf.starts.findDownServers(ctx, p)
	if p.restart.trigger.Kind != state.TriggerRestart { // An operator may have repaired a file that perch does not watch.
		if err := p.omitFromRestart(listRecentFailures(p.starts.failures, pf.starts.listProtectedPods(p))); err != nil {
			return err
		}
	}
	if err := runChecks(ctx, p, pf.restartSlotChecks(p)); err != nil {
		return err
	}
	pods := pf.starts.omitUnhealthyPods(ctx, p, pf.starts.listProtectedPods(p))
	if len(pods) == 0 {
		return nil
	}
	results, err := pf.starts.rehearseInstalled(ctx, p, pods, "")
	if err != nil {
		return err
	}
	if err := p.omitFromRestart(p.starts.failures.Select(pods)); err != nil {
		return err
	}
	if err := pf.starts.checkRestartedPodsStart(ctx, p, results); err != nil {
		return err
	}
	return pf.kubelet.checkKubelet(ctx, p) // A kubelet that has stopped makes every rehearsal inconclusive.
}

// omitFromRestart removes the Pods that have failed from a restart, along with those whose stop would end them. It delays the
// restart if none remains.
func (p *plan) omitFromRestart(failures state.StartFailures) error {
	for _, m := range p.inPlace {
		failure, hasFailed := failures.Find(m)
		if !hasFailed {
			continue
		}
		p.changes = slices.DeleteFunc(p.changes, func(change manifestdir.Change) bool {
			return change.File == m.File || p.endangers(change, m)
		})
		p.restart.files = manifestset.Files(p.writtenManifests())
		if len(p.restart.files) == 0 {
			return newWaitError(lifecycle.CheckHostFiles, "the restart is waiting because "+failure.String())
		}
	}
	return nil
}

// omitExpiredRestarts removes the Pods that an operator's restart has not reached from a change that resumes after the request has
// expired. That happens if the agent was stopped, or if a Pod has recovered late. The Pods that have restarted are still checked.
func (r *Rollout) omitExpiredRestarts(t *ledger.Change) error {
	request := state.RestartRequest{Since: findRequestTime(t)}
	if t.Trigger.Kind != state.TriggerRestart || !request.IsExpired() {
		return nil
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return err
	}
	pending := ledger.FindPendingRestarts(scan, t.Transaction)
	if len(pending) == 0 {
		return nil
	}
	expired := state.ExpiredRestart{Since: request.Since, Cause: "the restart was interrupted"}
	if t.IsStuck() {
		expired.Cause = "the restart was stopped because the node was unhealthy"
	}
	for _, m := range manifestset.SelectFiles(scan.Pods(), pending) {
		expired.Pods = append(expired.Pods, m.String())
	}
	t.RestartFiles = slices.DeleteFunc(slices.Clone(t.RestartFiles), func(file string) bool { return slices.Contains(pending, file) })
	if err := state.RecordExpiredRestart(r.store.Dir(), expired); err != nil { // A full disk must not keep a fix from the node.
		r.log.WithError(err).Error(expired.Advice().Problem)
	}
	return nil
}

// findRequestTime returns when an operator requested a restart. The change of an older release has only its own start.
func findRequestTime(t *ledger.Change) time.Time { return cmp.Or(t.RequestedAt, t.Started) }

func runsAPIClient(m render.Manifest) bool {
	_, isClient := controlplane.FindAPIClient(m.Pod)
	return isClient
}

// checkRestartable delays a restart during any other change, and while there is drift, which the restart would undo.
func (pf *preflight) checkRestartable(_ context.Context, p *plan) error {
	switch {
	case p.replaces != nil && (p.replaces.Kind != state.KindRestart || p.replaces.IsActive()):
		return newWaitError(lifecycle.CheckRestartable, "the restart is waiting until the change to revision "+p.replaces.To.Short()+" has finished")
	case p.restart.hasDrift:
		return newWaitError(lifecycle.CheckRestartable, "the restart is waiting because it would undo manual edits; commit them, or run `perch sync --repair-drift`")
	}
	return nil
}

// checkNoPeerIsGone keeps a failed restart from spreading, even among nodes without rollout slots. Unlike a commit, a
// restart cannot be the fix for another node, so it does not stop waiting for a peer.
func (pf *preflight) checkNoPeerIsGone(ctx context.Context, p *plan) error {
	if p.isOverdue || !slices.ContainsFunc(p.changes, isAPIServerStop) {
		return nil
	}
	gone, err := pf.gate.ListGonePeers(ctx, p.next.Manifests.ListPods())
	if err != nil || len(gone) == 0 {
		return err
	}
	return newWaitError(lifecycle.CheckPeers, fmt.Sprintf("the restart is waiting because the API server of %s is down; repair it, or run `perch restart --alone`",
		strings.Join(gone, " and ")))
}

// acquireRestartSlot is like acquireSlot, but ignores whether other nodes have refused a commit.
func (pf *preflight) acquireRestartSlot(ctx context.Context, p *plan) error {
	if !p.Fleet.HasSlots() {
		return nil
	}
	return p.Fleet.AcquireSlot(ctx, p.next, slices.ContainsFunc(p.changes, isEtcdChange))
}

// OwnsPod reports whether perch owns the Pod with the given namespace/name, and can therefore restart it.
func (r *Rollout) OwnsPod(pod string) bool {
	owned, err := r.ledger.OwnedRevision()
	return err == nil && slices.ContainsFunc(owned.Manifests, func(m render.Manifest) bool { return m.String() == pod })
}

// subject names the change in a message.
func (p *plan) subject() string {
	if p.kind == state.KindRestart {
		return "the restart"
	}
	return "revision " + p.next.Short()
}
