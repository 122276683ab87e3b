// Package rollout applies a revision to one node, and rolls back to the confirmed revision if the node does not become
// healthy.
//
// A change is planned, passes the preflight checks, which include a rehearsal of its new Pods, and is recorded.
// Its manifests are then written wave by wave, with health checks in between, and finally the revision is confirmed. If a
// health check fails, the old manifests are restored, and if that makes the node healthy again, the revision is blocked.
// Every step is recorded before it is taken and writes are idempotent, so the same code finishes a change that a crash has
// interrupted.
package rollout

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// maxAgentCrashes is the number of crashes after which a change is rolled back, so that a revision that brings down the
// agent or the machine cannot do so forever.
const maxAgentCrashes = 5

const (
	// maxReplans is how often a change is planned again because the manifest directory was edited during its checks. It
	// then waits for editsRetryInterval, so that the agent gets to its other work.
	// The target is still valid, so only the plan is repeated. Restarting the sync would need another request to Git.
	maxReplans         = 3
	editsRetryInterval = 30 * time.Second
)

// Rollout applies changes to one node. It is not safe for concurrent use, except for ActiveRollback,
// IsWaitingForPull and UpgradeRepairer.RepairConcurrently.
//
// Its components, such as ImageManager, are views of the fields that they need. Get one when it is needed, since the fields
// may be set in any order.
type Rollout struct {
	Dir   *manifestdir.Dir
	Store *state.Store
	Log   logrus.FieldLogger
	Node  Node
	// KubeletConfig holds the kubelet settings that the guards need.
	KubeletConfig guard.Node
	// Cluster is consulted before etcd or the API server is stopped.
	Cluster stopgate.Cluster
	// Etcd protects the data of an etcd member. It must be nil if and only if Cluster.Etcd is nil.
	Etcd *EtcdHooks
	// NormalPods returns the state of the Pods that a stand-in replaces; see health.Node. If it is nil, revisions with
	// stand-ins are refused.
	NormalPods func(ctx context.Context, rule standin.Rule, replaced bool) (standin.Observation, error)
	// ReadKubeletView returns what the kubelet gets from this node's API server; see health.Node. If it is nil, a change is
	// not checked for locking the kubelet out.
	ReadKubeletView func(ctx context.Context, installed render.Manifests) *kubeapi.KubeletView
	// ReadLease returns the Lease of a controller manager or scheduler; see health.Node. If it is nil, a change is not
	// checked for leaving a working leader.
	ReadLease func(ctx context.Context, manifest render.Manifest) (health.Lease, error)
	// Mirrors provides access to this node's mirror Pods. If it is nil, they cannot be renewed, so no Pod is updated in
	// place.
	Mirrors Mirrors
	// Volumes configures the directories that Pods mount in place of ConfigMaps and Secrets.
	Volumes Volumes
	// Rehearser tests new Pods before a change. If it is nil, no change is rehearsed.
	Rehearser *rehearsal.Rehearser

	// SkipRehearsals is true if health.rehearse is false. Rehearse still works.
	SkipRehearsals bool
	// KubeletPullsImages is true if runtime.pullImages is false. Node.Pull then only checks the images.
	KubeletPullsImages bool
	// ForbidEtcdBootstrap refuses every change that could create an etcd cluster; see checkEtcdBootstrapAllowed.
	ForbidEtcdBootstrap bool
	// InterruptAPIServer kills the API server when the manifest of etcd is replaced; see interruptAPIServerForEtcd.
	InterruptAPIServer bool
	// RestartKubeletCommand, if not empty, is the command that restarts the kubelet; see restartStuckKubelet.
	RestartKubeletCommand []string
	// Progress, if not nil, receives a description of each step for display.
	Progress func(step string)
	// HealthTimeout is the timeout of a health check. Progress messages omit it if it is zero.
	HealthTimeout time.Duration

	activeRollback atomic.Pointer[RollbackInfo]

	ledgerState  ledgerState
	fleetRefusal fleetRefusal
	imageState   imageState
	mirrorState  mirrorState
	standInState standInState
	skewState    skewState

	upgradeRepairState upgradeRepairState
}

// Options configures one change. All functions are optional.
type Options struct {
	// LeaveDrift keeps manual edits in place unless a new revision is applied.
	LeaveDrift bool
	// ForceRepair undoes all manual edits at an operator's request, including upgrades of the control plane.
	ForceRepair bool

	// AcquireSlot returns nil once the node holds a rollout slot. A *PreflightError makes the change wait, and any other
	// error refuses it. If AcquireSlot is nil, no slot is needed.
	AcquireSlot func(ctx context.Context, next state.Revision, changesEtcd bool) error
	// CheckFix returns an error if other nodes object to a fix, which needs no rollout slot.
	CheckFix func(ctx context.Context, next state.Revision) error
	// ReadVersions returns the versions on the other nodes, as they were at most maxAge ago.
	ReadVersions func(ctx context.Context, maxAge time.Duration) ([]guard.ClusterNode, error)
	// FindRegression describes a regression on another node, or returns an empty string if there is none.
	FindRegression func(ctx context.Context) (string, error)
	// CheckCurrent returns an error if a revision was superseded while it was waiting.
	CheckCurrent func(ctx context.Context, next state.Revision) error
	// OnRollback is called when a rollback starts. The function that it returns is called when the rollback ends.
	OnRollback func(context.Context) (done func())
	// IsAlone reports whether an operator has requested that the node not wait for its peers. The result can change in
	// the middle of a change.
	IsAlone func() bool
	// CheckStandIns is called while the change blocks. It calls SyncStandIns if a check is due, and returns the time of the
	// next check, or zero if there are no stand-ins.
	CheckStandIns func(context.Context) time.Time
	// RepairUpgrades is called before a change adopts the manifests in place, so that a rollback does not restore one that
	// UpgradeRepairer was about to replace.
	RepairUpgrades func()

	// replans counts how often an edit of the manifest directory has outdated the plan.
	replans int
}

// Apply makes the node run a revision. The outcome describes the resulting state of the node, and the error explains
// why the node does not run the revision.
func (r *Rollout) Apply(ctx context.Context, next state.Revision, o Options) (lifecycle.Outcome, error) {
	if !next.Source.IsValid() {
		return lifecycle.Failed, fmt.Errorf("apply revision %s: invalid source %q", next.Short(), next.Source)
	}
	defer r.waiter().useStandInCheck(o)()
	if err := errors.Join(r.ledger().restageRevision(next), r.LiftRehearsalBlock(next)); err != nil {
		return lifecycle.Failed, err
	}
	if outcome, err := r.checkReplaceable(next, o); err != nil {
		return outcome, err
	}
	p := r.planChange(next, o)
	if err := runChecks(ctx, p, r.preflightChecks()); err != nil {
		return r.handlePreflightFailure(ctx, p, err)
	}
	t, err := r.beginChange(ctx, p)
	if err != nil {
		return r.handlePreflightFailure(ctx, p, err)
	}
	return r.finishChange(ctx, t, o)
}

// handlePreflightFailure returns the outcome for a change that has not started. While a revision is refused or waiting,
// drift from the confirmed revision is still repaired.
func (r *Rollout) handlePreflightFailure(ctx context.Context, p *plan, cause error) (lifecycle.Outcome, error) {
	if errors.Is(cause, errDirectoryChanged) {
		p.replans++
	}
	var preflightErr *PreflightError
	switch {
	case errors.Is(cause, errDirectoryChanged) && p.replans > maxReplans:
		reason := fmt.Sprintf("%s is waiting because another process keeps editing %s; stop that process", p.subject(), r.Dir.Path())
		return lifecycle.Held, &PreflightError{Wait: state.Wait{Check: lifecycle.CheckEdits, Reason: reason, RetryAt: time.Now().Add(editsRetryInterval)}}
	case errors.Is(cause, errDirectoryChanged) && p.next.Source == state.SourceConfirmed:
		return r.RepairDrift(ctx, p.Options) // The target of a drift repair depends on the manifest directory.
	case errors.Is(cause, errDirectoryChanged):
		return r.Apply(ctx, p.next, p.Options)
	case errors.Is(cause, errNothingToDo):
		if p.isTargetConfirmed && len(p.revertedUpgrades()) > 0 {
			if outcome, err := r.RepairDrift(ctx, p.Options); outcome != lifecycle.Unchanged {
				return outcome, err
			}
		}
		return lifecycle.Unchanged, r.confirmWithoutChange(p)
	case !errors.As(cause, &preflightErr):
		return lifecycle.Failed, cause
	}
	if !r.canRepairDriftInstead(p) {
		return preflightErr.outcome(), cause
	}
	if outcome, err := r.RepairDrift(ctx, p.Options); outcome != lifecycle.Unchanged && outcome != lifecycle.Held {
		return outcome, errors.Join(cause, err)
	}
	return preflightErr.outcome(), cause
}

// canRepairDriftInstead reports whether drift from the confirmed revision can be repaired while a plan is waiting or
// refused. That requires a plan for a different revision from Git.
func (r *Rollout) canRepairDriftInstead(p *plan) bool {
	isNewCommit := p.next.Source == state.SourceGit && !p.isTargetConfirmed
	if !isNewCommit || p.replaces != nil {
		return false
	}
	confirmed := r.Store.State().Confirmed
	if confirmed == nil || confirmed.Digest == p.next.Digest {
		return false
	}
	return r.checkDigestNotBlocked(confirmed.Digest) == nil
}

// RepairDrift undoes manual edits to the confirmed revision, in a transaction like any other change. It returns
// Unchanged if there is no drift or the options keep it.
func (r *Rollout) RepairDrift(ctx context.Context, o Options) (lifecycle.Outcome, error) {
	if r.ledger().openChange() != nil || o.LeaveDrift {
		return lifecycle.Unchanged, nil
	}
	owned, err := r.ledger().ownedRevision()
	if err != nil {
		return lifecycle.Failed, err
	}
	if !o.ForceRepair {
		scan, err := r.Dir.Scan()
		if err != nil {
			return lifecycle.Failed, err
		}
		owned.Manifests = withoutUpgrades(owned.Manifests, findManualUpgrades(scan, owned.Manifests))
		owned.Digest = owned.Manifests.Digest()
	}
	if len(owned.Manifests) == 0 {
		return lifecycle.Unchanged, nil
	}
	if p := r.planChange(owned, o); p.err == nil && len(p.changes) == 0 {
		// Nothing is confirmed here, because the owned files may be only a part of the confirmed revision.
		return lifecycle.Unchanged, nil
	}
	return r.Apply(ctx, owned, o)
}

// Resume finishes a change that a crash or a shutdown has interrupted. It is called before each poll.
func (r *Rollout) Resume(ctx context.Context, o Options) (lifecycle.Outcome, error) {
	change := r.ledger().openChange()
	if change == nil {
		return lifecycle.Unchanged, nil
	}
	if err := r.checkDegradedHolds(*change); err != nil {
		return lifecycle.Degraded, err
	}
	if err := r.Dir.CheckExists(); err != nil { // The directory may be mounted late, which must not count against the revision.
		return lifecycle.Failed, err
	}
	defer r.waiter().useStandInCheck(o)()
	t := &transaction{Transaction: *change, isResumed: true}
	if r.ledgerState.change == nil { // An earlier process started the change.
		r.logFor(t.To).Info("resuming an interrupted change")
		t.Starts++
		if err := r.ledger().saveChange(t); err != nil {
			r.Log.WithError(err).Error("failed to save the state; continuing")
		}
	}
	return r.finishChange(ctx, t, o)
}

// finishChange installs the target of a change and confirms it, or rolls the change back.
func (r *Rollout) finishChange(ctx context.Context, t *transaction, o Options) (lifecycle.Outcome, error) {
	if err := r.ledger().loadManifests(t); err != nil {
		return lifecycle.Degraded, err
	}
	r.VolumeManager().writeVolumesOfChange(t)
	t.options = o
	t.stopMeter = r.Node.MeasureAPIServerDowntime(ctx, t.Downtime != nil, t.from, t.to)
	defer t.stopMeter()
	if !t.IsRollingBack() {
		installErr := r.installTarget(ctx, t)
		upgrades := r.findConcurrentUpgrades(t)
		waitErr := toWaitError(installErr)
		switch {
		case installErr == nil:
			return r.confirmChange(t)
		case ctx.Err() != nil:
			return r.suspendChange(t)
		case len(upgrades) > 0 && !t.hasRollbackTarget():
			return r.abandonChange(t, newConcurrentUpgradeError(upgrades))
		case waitErr != nil && t.policy().canBeAbandoned && t.StuckReason == "":
			return r.postponeChange(t, waitErr)
		case !r.ledger().canRollBack(t):
			return r.markStuck(t, installErr)
		case len(upgrades) > 0: // The upgrade is the cause, regardless of the result of the health check.
			installErr = newConcurrentUpgradeError(upgrades)
		}
		r.startRollback(t, installErr)
		r.VolumeManager().writeVolumesOfChange(t)
	}
	outcome, err := r.finishRollback(ctx, t)
	if errors.Is(err, errPodPinned) {
		t.Downtime = t.measureDowntime()
		return r.finishChange(ctx, t, o)
	}
	return outcome, err
}

// toWaitError returns the wait that has stopped an installation, or nil if the error has another cause.
func toWaitError(installErr error) error {
	switch {
	case errors.As(installErr, new(*blamelessError)):
		return newEtcdWaitError(installErr.Error())
	case errors.As(installErr, new(*missingImageError)):
		return newWaitError(lifecycle.CheckImages, installErr.Error())
	default:
		return nil
	}
}

// finishRollback restores the old revision and records the result. It returns errPodPinned if keeping a part of the new
// revision leaves nothing to roll back.
func (r *Rollout) finishRollback(ctx context.Context, t *transaction) (lifecycle.Outcome, error) {
	if t.options.OnRollback != nil {
		defer t.options.OnRollback(ctx)()
	}
	r.activeRollback.Store(&RollbackInfo{Change: t.Clone(), State: r.Store.State(), from: t.from, to: t.to, readHolds: r.Store.Holds})
	defer r.activeRollback.Store(nil)
	err := r.restoreOldRevision(ctx, t)
	switch {
	case !t.IsRollingBack():
		return lifecycle.Degraded, errPodPinned
	case err == nil:
		return r.confirmRollback(t)
	case ctx.Err() != nil:
		return r.suspendChange(t)
	default:
		return r.markDegraded(t, err)
	}
}

// installTarget installs the target of a change, and stops at the first Pod that does not become healthy. The rollback
// target may change in the meantime; see pinHealthyEtcd.
func (r *Rollout) installTarget(ctx context.Context, t *transaction) error {
	if t.Starts > maxAgentCrashes && r.ledger().canRollBack(t) {
		return fmt.Errorf("the agent or the machine went down %d times during the change to this revision", t.Starts)
	}
	return r.installWithStandIns(ctx, installation{
		transaction:      t,
		set:              t.target(),
		leftover:         t.removableManifests(t.from, t.replaced),
		baseAttempt:      t.Attempt,
		hasTimedOut:      t.StuckReason != "",
		mayBeTerminating: t.isResumed || t.replacesActiveChange,
		exemptFiles:      t.findExemptFiles(),
	})
}

func (r *Rollout) logFor(origin state.Origin) logrus.FieldLogger { return withOrigin(r.Log, origin) }

func withOrigin(log logrus.FieldLogger, origin state.Origin) logrus.FieldLogger {
	return log.WithFields(logrus.Fields{"commit": origin.ShortCommit(), "digest": origin.Short()})
}

// now returns the current time with the precision that the state stores.
func now() time.Time { return time.Now().UTC().Truncate(time.Second) }
