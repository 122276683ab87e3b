package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
)

const (
	// maxReachabilityAttempts is how often a rollback tries to reach the node, because a single response may be late.
	maxReachabilityAttempts   = 3
	reachabilityRetryInterval = 2 * time.Second
)

// restoreOldRevision installs the old revision, but keeps concurrent manual upgrades, an etcd whose data may have
// been migrated or moved, and encryption that has served or that stored objects need. If that leaves
// nothing to roll back, the transaction is no longer marked for rollback.
func (ins *installer) restoreOldRevision(ctx context.Context, t *ledger.Change, o Options) error {
	for {
		ins.repairer.AdoptConcurrentUpgrades(t)
		err := ins.installRollbackTarget(ctx, t, o)
		if t.IsRollingBack() {
			err = ins.encryption.recoverNeededKey(ctx, t, err)
		}
		if ctx.Err() != nil {
			return err
		}
		isPinned := err != nil && (errors.Is(err, ledger.ErrPodPinned) || ins.etcd.PinUpgradedEtcd(ctx, t))
		if !t.IsRollingBack() {
			return err
		}
		if isPinned || len(ins.repairer.FindConcurrentUpgrades(t)) > 0 {
			continue
		}
		if err == nil || !ins.unpinPlugins(ctx, installation{Change: t, options: o}) {
			return err
		}
	}
}

// installRollbackTarget writes every manifest of the old revision, even if an early Pod does not become healthy. Health
// checks between writes are useless while the kubelet is down or cannot terminate Pods. In that case all files are written
// at once, so that the kubelet finds them when it starts.
func (ins *installer) installRollbackTarget(ctx context.Context, t *ledger.Change, o Options) error {
	unobservableErr := ins.checkObservable(ctx, t.FromManifests)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return ins.installWithStandIns(ctx, installation{
		Change:           t,
		options:          o,
		set:              t.FromManifests,
		leftover:         t.RemovableManifests(t.ToManifests, t.ReplacedManifests),
		baseAttempt:      t.Rollback.Attempt,
		hasTimedOut:      t.IsDegraded(),
		mayBeTerminating: t.IsResumed,
		exemptFiles:      findExemptFiles(t),
		unobservableErr:  unobservableErr,
	})
}

// checkObservable returns an error if the node's health cannot be checked, or its kubelet cannot terminate Pods.
func (ins *installer) checkObservable(ctx context.Context, inPlace render.Manifests) error {
	for attempt := 1; ; attempt++ {
		err := ins.node.CheckReachable(ctx, inPlace)
		isConclusive := err == nil || errors.Is(err, health.ErrKubeletInitializing)
		if isConclusive || attempt == maxReachabilityAttempts {
			return err
		}
		if !wait.Sleep(ctx, reachabilityRetryInterval) {
			return context.Cause(ctx)
		}
	}
}

// restartStuckKubelet restarts a kubelet that has started without its API server, at most once per rollback. Such a kubelet
// terminates no Pods (pkg/kubelet/kubelet.go, deletePod), so a broken API server would keep its successor from ever
// starting. After the restart the kubelet reads the good manifest. Restarting the kubelet does not affect running Pods.
//
// If the API server runs without etcd, new Pods then start two minutes late. A kubelet that finds volumes of earlier Pods reads its
// Node after each pass over the volumes, that request times out after a minute, and a Pod needs two more passes
// (pkg/kubelet/volumemanager/reconciler/reconstruct.go, updateReconstructedFromNodeStatus).
func (ins *installer) restartStuckKubelet(ctx context.Context, in installation) error {
	t := in.Change
	wasRestarted := t.IsRollingBack() && t.Rollback.KubeletRestarted
	if !errors.Is(in.unobservableErr, health.ErrKubeletInitializing) || wasRestarted {
		return nil
	}
	if len(ins.settings.RestartKubeletCommand) == 0 { // The error of the health check explains the manual steps.
		return nil
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // The next process restarts the kubelet.
	}
	if t.IsRollingBack() {
		t.Rollback.KubeletRestarted = true
		if err := ins.ledger.SaveChange(t); err != nil {
			ins.log.WithError(err).Error("failed to record the kubelet restart; restarting it anyway")
		}
	}
	ledger.WithOrigin(ins.log, t.From).Warn("restarting the kubelet: it started without its API server and cannot terminate the old Pod")
	if err := kubelet.Restart(ctx, ins.settings.RestartKubeletCommand); err != nil {
		return fmt.Errorf("restart the kubelet: %w; restart it manually so that it starts the installed manifests", err)
	}
	return ins.stopOutdatedPods(ctx, in)
}
