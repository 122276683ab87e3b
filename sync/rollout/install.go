package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/pulls"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

const (
	// recheckTimeout limits a health check that repeats one that has already timed out.
	recheckTimeout = 15 * time.Second
	// rollbackStepTimeout limits the wait for one Pod during a rollback, because it may depend on the next Pod.
	rollbackStepTimeout = 90 * time.Second
	// terminationDelay is the time that the kubelet and the runtime need to terminate a Pod beyond its grace period.
	terminationDelay = 15 * time.Second
)

// installer writes the manifests of a change or of its rollback, and waits until their Pods are healthy.
type installer struct {
	settings Settings
	dir      *manifestdir.Dir
	store    *state.Store
	ledger   *ledger.Ledger
	log      logrus.FieldLogger
	node     Node
	host     guard.Host
	leases   Leases
	member   etcddata.Member
	readFile guard.FileReader

	waiter     *waiter
	gate       stopgate.Gate
	etcd       *etcddata.Protector
	encryption *encryptionKeeper
	images     *pulls.Manager
	mirrors    *MirrorRenewer
	repairer   upgraderepair.Repairer
	updater    inPlaceUpdater
	edits      keptEdits
	starts     *startTester

	clusterChecks *clusterchecks.Checker
	lastDrain     drain
}

// installation describes a set of manifests to install, which is the target of a change or of its rollback.
type installation struct {
	*ledger.Change
	options Options
	set     render.Manifests
	// leftover holds other manifests that perch manages. Their files are removed unless set contains them.
	leftover render.Manifests
	// baseAttempt is the highest perch/attempt from before this installation.
	baseAttempt int
	// hasTimedOut is true if an earlier health check of this installation has timed out.
	hasTimedOut bool
	// mayBeTerminating is true if Pods that were removed earlier may still be terminating.
	mayBeTerminating bool
	// hasPostponedWrites is true once a rollback has restored everything but the writes that it has postponed.
	hasPostponedWrites bool
	// exemptFiles lists the files of the Pods whose health does not count against the change.
	exemptFiles []string
	// unobservableErr is the reason why health cannot be checked between writes, or nil.
	unobservableErr error
	// firstKubelet is the kubelet's process before the first write of a change. It is the zero value if that is unknown.
	firstKubelet kubelet.Process
}

// install writes a set of manifests one at a time, in wave order, and returns nil once all Pods are healthy. It is
// idempotent. A file that is up to date is not rewritten, but if an earlier attempt at this change wrote it, its Pod must
// be healthy before the next one is replaced. A rollback writes all files regardless of health.
func (ins *installer) install(ctx context.Context, in installation) error {
	if err := ins.dir.RemoveTempFiles(manifestset.Files(manifestset.Union(in.set, in.leftover))...); err != nil {
		return err
	}
	scan, err := ins.dir.Scan()
	if err != nil {
		return err
	}
	preserved := ins.edits.findPreserved(scan, in.set, in.IsRollingBack())
	scan = withPluginsFirst(scan.WithEdits(preserved), in.set, ins.readFile)
	in.set = manifestset.Active(scan, manifestset.Union(preserved, in.set), in.IsRollingBack())
	in.exemptFiles = slices.Concat(in.exemptFiles, startedStandIns(in.Change, scan.Installed(in.set)))
	if edited := ins.findEditedHeldPods(scan, in); len(edited) > 0 {
		if !in.IsRollingBack() && in.HasRollbackTarget() {
			return &ledger.BlamelessError{Reason: fmt.Sprintf("the held Pod %s was edited during the change; the edit is kept, and the revision waits for `perch release --pod %[1]s`", edited[0])}
		}
		in.set = manifestset.WithoutFilesOf(in.set, edited)
		in.leftover = manifestset.WithoutFilesOf(in.leftover, edited)
	}
	changes := in.planWrites(scan.WithOutdated(ledger.FindPendingRestarts(scan, in.Transaction)))
	attempt, err := ins.ledger.NewAttempt(scan, len(changes))
	if err != nil && !in.IsRollingBack() {
		return err
	}
	checker := ins.newHealthChecker(in)
	hasRemovedPods := in.mayBeTerminating && len(manifestset.WithoutFilesOf(in.leftover, scan.Installed(in.leftover))) > 0
	written := manifestset.Files(slices.DeleteFunc(scan.Installed(in.set), func(m render.Manifest) bool { return m.Stamp.Attempt <= in.baseAttempt }))
	isPartlyDone := hasRemovedPods || len(written) > 0
	switch {
	case len(changes) == 0 && len(written) > 0:
		err = checker.verifyEtcdUpgrades(ctx)
	case len(changes) > 0 && isPartlyDone && in.unobservableErr == nil:
		err = checker.waitForWave(ctx, waveCheck{wave: changes[0].Wave(), changed: written, pending: changes})
	default:
		err = nil
	}
	if err != nil {
		return err
	}
	if err := checker.waitForEditedPods(ctx, scan, manifestset.WithoutFiles(in.leftover, written), changes); err != nil {
		return err
	}
	postponed, err := ins.applyChanges(ctx, in, checker, changes, attempt)
	if err != nil {
		return err
	}
	if in.unobservableErr != nil {
		if err := ins.restartStuckKubelet(ctx, in); err != nil {
			ins.log.Error(err)
		}
	}
	if err := ins.applyPostponedWrites(ctx, in, postponed.changes, attempt); err != nil {
		return err
	}
	return checker.waitForAll(ctx)
}

// applyChanges applies the changes in order, with health checks in between. It returns the changes that a rollback has
// postponed; see prepareRollbackWrite.
func (ins *installer) applyChanges(ctx context.Context, in installation, checker *healthChecker, changes []manifestdir.Change, attempt int) (postponedWrites, error) {
	var errs []error
	var postponed postponedWrites
	var batch []manifestdir.Change
	for i, change := range changes {
		var err error
		if in.IsRollingBack() {
			err = ins.prepareRollbackWrite(ctx, checker, changes[i:], &postponed)
		} else {
			err = ins.prepareForwardWrite(ctx, checker, changes[i:])
		}
		if reason, isPostponed := errors.AsType[*postponedError](err); isPostponed {
			postponed.err = cmp.Or(postponed.err, reason)
			postponed.changes = append(postponed.changes, change)
			continue
		}
		if err != nil {
			return postponed, err
		}
		change.UsesReserve = in.IsRollingBack() || in.Kind == state.KindRevert
		change.UID = ins.updater.findUpdatableUID(ctx, in, change)
		batch = append(batch, change)
		if ins.canBatchWithNext(ctx, in, change, changes[i+1:]) {
			continue
		}
		err = ins.applyBatch(ctx, in, batch, attempt)
		batch = nil
		if in.HasInterruptedServer {
			ins.refreshStamps(changes[i+1:])
		}
		switch {
		case err != nil && in.IsRollingBack():
			errs = append(errs, err)
			continue
		case err == nil && in.unobservableErr == nil:
			err = checker.waitAfterWrite(ctx, change, slices.Concat(changes[i+1:], postponed.changes))
		}
		if err != nil {
			return postponed, err
		}
	}
	return postponed, errors.Join(errs...)
}

// prepareWrite returns nil once a change may be written. A rollback must not start an old etcd on migrated or stale data,
// or an API server that cannot decrypt what its successor has written.
func (ins *installer) prepareWrite(ctx context.Context, in installation, change manifestdir.Change) error {
	t := in.Change
	if !t.IsRollingBack() {
		if err := ins.etcd.CheckBeforeWrite(change); err != nil {
			return err
		}
		if err := ins.etcd.RecordBaseline(ctx, t, change); err != nil {
			return err
		}
		if err := ins.etcd.RecordCluster(ctx, t, change); err != nil {
			return err
		}
		if err := ins.recordServingPlugins(ctx, t); err != nil {
			return err
		}
		if err := ins.encryption.recordEncryptionChange(t, change); err != nil {
			return err
		}
		return ins.waitToWrite(ctx, in, change)
	}
	keepsEncryption := ins.encryption.pinEncryption(ctx, t, change) || ins.pinServingPlugin(ctx, in, change)
	if keepsEncryption || (isEtcdChange(change) && ins.etcd.PinUpgradedEtcd(ctx, t)) {
		return ledger.ErrPodPinned
	}
	return context.Cause(ctx) // The result of a canceled check is meaningless.
}

// installTarget installs the target of a change, and stops at the first Pod that does not become healthy. The rollback
// target may change in the meantime; see PinHealthyEtcd.
func (ins *installer) installTarget(ctx context.Context, t *ledger.Change, o Options) error {
	if t.Starts > maxAgentCrashes && ins.ledger.CanRollBack(t) {
		return fmt.Errorf("the agent or the machine went down %d times during the change to this revision", t.Starts)
	}
	in := installation{
		Change:           t,
		options:          o,
		set:              t.Target(),
		leftover:         t.RemovableManifests(t.FromManifests, t.ReplacedManifests),
		baseAttempt:      t.Attempt,
		hasTimedOut:      t.IsStuck(),
		mayBeTerminating: t.IsResumed || t.ReplacesActiveChange,
		exemptFiles:      findExemptFiles(t),
		firstKubelet:     ins.node.KubeletProcess(),
	}
	in.unobservableErr = ins.checkNewKubelet(ctx, in)
	return ins.encryption.checkDroppedKeys(ctx, t, ins.installWithStandIns(ctx, in))
}
