package rollout

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// canRollBack reports whether there is a revision to return to. An empty folder is none: it would only stop what still runs. Nor does a Pod count that
// somebody adds while a first revision is unhealthy.
func (r *Rollout) canRollBack(t *transaction) bool {
	if !t.hasRollbackTarget() || t.Stuck != "" {
		return false
	}
	if len(t.from) > 0 {
		return true
	}
	scan, err := r.Dir.Scan()
	return err == nil && scan.HoldsMoreThan(union(t.to, t.left))
}

// rollBack records the decision to roll back, and whether the revision is to blame. It is if a health check has failed. It is not after a full disk, a
// registry that is down, a kubelet that does not answer, or an agent that keeps dying.
func (r *Rollout) rollBack(t *transaction, why error) {
	var result *health.UnhealthyError
	t.Back = &state.Rollback{Reason: why.Error(), Blame: errors.As(why, &result) && !result.Outside, Asked: errors.As(why, new(*blameless)),
		Attempt: r.History.State().Attempt, Time: now()}
	r.log(t.To).WithError(why).Warn("rolling back: the node does not get healthy with this revision")
	if err := r.save(t); err != nil { // a bad revision may be what filled the disk: a rollback does not wait for it
		r.Log.WithError(err).Error("the rollback cannot be recorded; going on with it")
	}
}

// blameless is a reason for a rollback that does not count against the revision.
type blameless struct{ why string }

func (e *blameless) Error() string { return e.why }

// RollBack marks the change in progress for rollback, on an operator's order. That does not count against its revision. It reports false if no change
// goes forward. The caller then calls Resume.
func (r *Rollout) RollBack(reason string) (bool, error) {
	change := r.inProgress()
	if change == nil || change.RolledBack() {
		return false, nil
	}
	t := &transaction{Transaction: *change}
	if err := r.read(t); err != nil {
		return false, err
	}
	if !r.canRollBack(t) {
		return false, fmt.Errorf("revision %s cannot be rolled back: there is no other one to return to", t.To.Short())
	}
	t.Back = &state.Rollback{Reason: reason, Asked: true, Attempt: r.History.State().Attempt, Time: now()}
	r.log(t.To).Warn("rolling back: " + reason)
	return true, r.save(t)
}

// restore puts the old revision back, but keeps upgrades by hand that happen meanwhile, and an etcd that may have migrated its data. If that leaves
// nothing to roll back, the transaction is no longer marked as rolled back.
func (r *Rollout) restore(ctx context.Context, t *transaction) error {
	for {
		r.keepUpgraded(t)
		unhealthy := r.putBack(ctx, t)
		if ctx.Err() != nil {
			return unhealthy
		}
		isPinned := errors.Is(unhealthy, errEtcdPinned) || unhealthy != nil && r.pinUpgradedEtcd(ctx, t)
		if !t.RolledBack() || !isPinned && len(r.upgraded(t)) == 0 {
			return unhealthy
		}
	}
}

// putBack writes the old revision. Every file is written even if an early Pod does not get healthy. While the kubelet is down, or ends no Pod, health
// checks between writes show nothing. Then all files are written at once, so that the kubelet finds them when it starts.
func (r *Rollout) putBack(ctx context.Context, t *transaction) error {
	unseen := r.unseen(ctx, t.from)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return r.installWithStandIns(ctx, installation{transaction: t, set: t.from, leftover: t.ours(t.to, t.left), since: t.Back.Attempt,
		spent: t.Back.Degraded != "", ending: t.resumed, excused: excused(t), unseen: unseen})
}

// unseen returns why the node cannot be observed, or that its kubelet ends no Pod. It tries three times, since one answer may be late.
func (r *Rollout) unseen(ctx context.Context, inPlace render.Manifests) error {
	for try := 1; ; try++ {
		err := r.Node.Answers(ctx, inPlace)
		if err == nil || errors.Is(err, health.ErrInitialising) || try == 3 {
			return err
		}
		if !wait.For(ctx, 2*time.Second) {
			return context.Cause(ctx)
		}
	}
}

// revive restarts a kubelet that has started without its API server, once a change. Such a kubelet ends no Pod
// (pkg/kubelet/kubelet.go, deletePod): with a bad API server in place, whose successor waits for it to end, neither would
// ever come. It reads the good manifest when it starts. Running Pods are not touched by a restart of the kubelet.
func (r *Rollout) revive(ctx context.Context, t *transaction, unseen error) error {
	if !errors.Is(unseen, health.ErrInitialising) || t.Back.Revived || len(r.RestartKubelet) == 0 { // without a command health says what a person has to do
		return nil
	}
	if ctx.Err() != nil { // the next start does it
		return nil
	}
	t.Back.Revived = true
	if err := r.save(t); err != nil {
		r.Log.WithError(err).Error("that the kubelet is restarted cannot be recorded; restarting it all the same")
	}
	r.log(t.From).Warn("restarting the kubelet: it has started without its API server, and would not end the Pod that has to make way")
	if err := run(ctx, r.RestartKubelet); err != nil {
		return fmt.Errorf("restart the kubelet: %w; restart it by hand: it then starts what is in place", err)
	}
	return nil
}

// run runs a command of the configuration, and says what it said if it fails.
func run(ctx context.Context, words []string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, words[0], words[1:]...) //nolint:gosec // the node's administrator has written it
	command.WaitDelay = 5 * time.Second                         // a kubelet that it leaves behind may hold on to the output
	if out, err := command.CombinedOutput(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Failing is a change that is being rolled back, and the state when the rollback began. It is read-only.
type Failing struct {
	Change state.Transaction
	State  state.State

	from, to render.Manifests
	holds    func() state.Holds
}

// Failing returns the change that is being rolled back at this moment, or nil. Any goroutine may ask.
func (r *Rollout) Failing() *Failing { return r.failing.Load() }

// Knows reports whether a manifest is at one of the change's ends: its image has been there.
func (f *Failing) Knows(manifest render.Manifest) bool {
	return has(f.from, manifest) || has(f.to, manifest)
}

// MayReplace reports whether a revision is worth aborting the rollback: it differs from both ends of the change, and is not blocked, backing off or
// held. An operator's revision ignores the back-off.
func (f *Failing) MayReplace(next state.Revision) bool {
	return !f.held(next) && next.Digest != f.Change.To.Digest && next.Digest != f.Change.From.Digest &&
		f.State.Rejection(next.Digest) == nil && (next.Source == state.SourceOperator || f.State.Deferral(next.Digest, now()) == nil)
}

// held reports whether a hold would make a revision wait.
func (f *Failing) held(next state.Revision) bool {
	holds := f.holds()
	var touched []string
	for _, manifest := range union(next.Manifests, f.from, f.to) {
		if !has(next.Manifests, manifest) || !has(f.from, manifest) || !has(f.to, manifest) {
			touched = append(touched, manifest.String())
		}
	}
	elsewhere := holds.Node != nil && (holds.Node.File != "" || holds.Node.Revision != next.Digest)
	return elsewhere || len(holds.Among(touched)) > 0
}
