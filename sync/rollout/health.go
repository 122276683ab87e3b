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
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// defaultGracePeriod is the default of terminationGracePeriodSeconds in Kubernetes.
	defaultGracePeriod = 30 * time.Second
	// maxGracePeriod limits how much a Pod's grace period extends a timeout, so that it cannot delay a fix for a day.
	maxGracePeriod = 15 * time.Minute
	// maxFollowedRewrites limits how often one health check starts again. Each start renews the deadline, so a tool that keeps
	// replacing a manifest could otherwise postpone a rollback forever.
	maxFollowedRewrites = 8
)

// healthChecker runs the health checks of an installation.
type healthChecker struct {
	in      installation
	timeout time.Duration

	dir        *manifestdir.Dir
	log        logrus.FieldLogger
	node       Node
	leases     Leases
	clients    *clusterchecks.Watch
	ledger     *ledger.Ledger
	waiter     *waiter
	etcd       *etcddata.Protector
	encryption *encryptionKeeper
	repairer   upgraderepair.Repairer

	// skippedFiles holds the exempt files once they have caused a health check to fail. Later checks skip them.
	skippedFiles []string
	// isLastCheck is true once all manifests are in place.
	isLastCheck bool
	outage      outageWatch
	start       startWatch
	early       *health.EarlyProbes
}

func (ins *installer) newHealthChecker(in installation) *healthChecker {
	return &healthChecker{in: in, timeout: ins.settings.HealthTimeout, dir: ins.dir, log: ins.log, node: ins.node, leases: ins.leases,
		ledger: ins.ledger, waiter: ins.waiter, etcd: ins.etcd, encryption: ins.encryption, repairer: ins.repairer,
		start:   ins.newStartWatch(in),
		early:   health.NewEarlyProbes(in.FromManifests),
		clients: ins.clusterChecks.NewWatch(in.Transaction), outage: outageWatch{etcd: ins.member, change: in.Change, readFile: ins.readFile, sampledAt: time.Now()}}
}

// waveCheck describes a health check between two writes.
type waveCheck struct {
	wave int
	// changed lists the files that have just been written.
	changed []string
	pending []manifestdir.Change
	// skipsSoak is true if the Pods only have to become healthy.
	skipsSoak bool
}

// waitForWave returns nil once all settled Pods are healthy, so that the next change may be applied. It omits a
// check of the whole set after the last change, because that follows anyway.
func (c *healthChecker) waitForWave(ctx context.Context, check waveCheck) error {
	pending := check.pending
	set := findSettledPods(c.in.set, pending, check.wave, check.changed)
	if len(pending) == 0 && len(set) == len(c.in.set) {
		return nil
	}
	set = c.omitClientsOfMovedServer(set)
	check.skipsSoak = check.skipsSoak || c.in.isRepairPending(pending)
	want := health.DesiredState{Running: set, Removed: findDisplacedPods(pending), SkipsSoak: check.skipsSoak}
	if c.in.IsRollingBack() {
		want.Timeout = rollbackStepTimeout
		want.AwaitsStartup = !c.in.hasTimedOut
	}
	err := c.checkWithExemptions(ctx, want)
	if ctx.Err() == nil && c.in.IsRollingBack() {
		return nil // Only the health of the whole set counts for a rollback, and that set is not in place yet.
	}
	if err == nil && !c.in.IsRollingBack() && !check.skipsSoak { // An etcd may still crash during its soak.
		return c.ledger.PinHealthyEtcd(c.in.Change, set)
	}
	i := slices.IndexFunc(pending, c.in.IsLeftoverRepair)
	if i < 0 || !errors.As(err, new(*health.UnhealthyError)) {
		return err
	}
	isOnlyRemedy := i == 0 && !c.ledger.CanRollBack(c.in.Change) // Without a rollback, nothing else would repair the Pod.
	if isOnlyRemedy && c.isUnhealthy(ctx, pending[0].Old) {
		c.log.WithError(err).WithField("pod", pending[0].Pod()).Warn("continuing with this Pod, because it is also unhealthy and may be the cause")
		return nil
	}
	// The error is deliberately not wrapped, so that the revision backs off instead of being blocked.
	return fmt.Errorf("%v; the cause may be Pod %s, which was still as an earlier change had left it", err, pending[i].Pod())
}

// waitForEditedPods waits for manually edited or removed Pods to terminate if they used a resource that a change needs.
// The plan is based only on the manifest directory, but such a Pod may still hold its port. The health of the edited Pod
// is irrelevant.
func (c *healthChecker) waitForEditedPods(ctx context.Context, scan manifestdir.Scan, previous render.Manifests, changes []manifestdir.Change) error {
	if c.in.mayBeTerminating { // An earlier check has already waited for the removed Pods.
		previous = manifestset.SelectFiles(previous, manifestset.Files(scan.Installed(previous)))
	}
	edited := slices.DeleteFunc(previous, func(old render.Manifest) bool {
		edit := manifestdir.Change{Old: &old, New: c.in.set.Of(old.File)}
		return manifestset.Contains(scan.Pods(), old) || !slices.ContainsFunc(changes, edit.ReleasesResourcesFor)
	})
	if len(edited) == 0 || c.in.unobservableErr != nil {
		return nil //nolint:nilerr // Termination cannot be awaited without observing the Pods.
	}
	want := health.DesiredState{
		Running: scan.Installed(edited),
		Removed: manifestset.WithoutFilesOf(edited, scan.Installed(edited)),
		Timeout: longestGracePeriod(edited) + terminationDelay,
	}
	if err := c.waiter.waitForHealth(ctx, want); err != nil {
		c.log.WithError(err).Debug("continuing after waiting for conflicting Pods to terminate")
	}
	return context.Cause(ctx)
}

// isUnhealthy reports whether a Pod is known to be unhealthy, so that changing it cannot make anything worse.
func (c *healthChecker) isUnhealthy(ctx context.Context, pod *render.Manifest) bool {
	if pod == nil {
		return false
	}
	unhealthy, err := c.node.UnhealthyPods(ctx, render.Manifests{*pod})
	return err == nil && unhealthy[pod.File] != ""
}

// verifyEtcdUpgrades soaks each upgraded etcd separately when a change is resumed after its last write. A healthy etcd must
// not be rolled back because another Pod has not survived the interruption.
func (c *healthChecker) verifyEtcdUpgrades(ctx context.Context) error {
	if c.in.IsRollingBack() {
		return nil
	}
	for _, manifest := range c.in.ToManifests {
		if !c.in.IsIrreversible(manifest) {
			continue
		}
		if err := c.checkWithExemptions(ctx, health.DesiredState{Running: render.Manifests{manifest}}); err != nil {
			return err
		}
		if err := c.ledger.PinHealthyEtcd(c.in.Change, render.Manifests{manifest}); err != nil {
			return err
		}
	}
	return nil
}

// waitForAll returns nil once the whole set is healthy and all removed Pods are gone.
func (c *healthChecker) waitForAll(ctx context.Context) error {
	scan, err := c.dir.Scan()
	if err != nil {
		return err
	}
	for _, found := range scan.Installed(manifestset.WithoutFilesOf(c.in.leftover, c.in.set)) {
		if removed := c.in.leftover.Of(found.File); removed.String() == found.String() {
			return fmt.Errorf("%s was removed, but another process recreated it during the change", found.File)
		}
	}
	c.isLastCheck = true
	// The checks of the cluster begin once the Pods are healthy, and an outage must not last until an exempt Pod has timed out.
	required := manifestset.WithoutFiles(c.omitClientsOfMovedServer(c.in.set), c.in.exemptFiles)
	if len(required) < len(c.in.set) && c.checksClients() {
		if err := c.checkHealth(ctx, health.DesiredState{Running: required, SkipsSoak: true}); err != nil {
			return err
		}
	}
	err = c.checkWithExemptions(ctx, health.DesiredState{Running: c.in.set, IsComplete: true})
	c.in.SharedAdmissionFailure = c.clients.SharedAdmissionFailure()
	return err
}

// checkWithExemptions runs a health check, and repeats it without the exempt Pods if it fails. If only those Pods are
// unhealthy, the change has made nothing worse.
func (c *healthChecker) checkWithExemptions(ctx context.Context, want health.DesiredState) error {
	want.Running = manifestset.WithoutFiles(want.Running, c.skippedFiles)
	err := c.checkHealth(ctx, want)
	required := manifestset.WithoutFiles(want.Running, c.in.exemptFiles)
	unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](err)
	if !isUnhealthy || isClientFailure(unhealthy) || unhealthy.Check == state.CheckStart || len(required) == len(want.Running) {
		return err
	}
	reduced := want
	reduced.Running = required
	reduced.Timeout = recheckTimeout
	reduced.AwaitsStartup = false
	// A check of the whole set includes the configured API server endpoint, so it must be skipped for an exempt API server.
	reduced.IsComplete = want.IsComplete && manifestset.FindAPIServerFile(want.Running) == manifestset.FindAPIServerFile(required)
	if reducedErr := c.checkHealth(ctx, reduced); reducedErr != nil {
		if unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](reducedErr); isUnhealthy && unhealthy.Check != "" {
			return reducedErr
		}
		return err
	}
	c.skippedFiles = c.in.exemptFiles
	if c.in.IsLateRollback() {
		c.log.WithError(err).Warn("ignoring the other Pods, because this rollback is for the API server")
		return nil
	}
	c.log.WithError(err).Warn("ignoring Pods that were already unhealthy and that this revision does not change")
	return nil
}

// isClientFailure reports whether the endpoint, admission or the agent's access has failed, which an exempt Pod does not explain.
func isClientFailure(err *health.UnhealthyError) bool {
	return err.Check == state.CheckEndpoint || err.Check == state.CheckAdmission || err.Check == state.CheckAccess
}

// checkHealth runs a health check. It starts again if a repair or another tool replaces a Pod with one of the same content.
func (c *healthChecker) checkHealth(ctx context.Context, want health.DesiredState) error {
	for range maxFollowedRewrites {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := c.checkInstalledPods(ctx, want); !errors.Is(err, upgraderepair.ErrManifestRewritten) {
			return err
		}
	}
	return fmt.Errorf("another process has replaced a manifest %d times during the change", maxFollowedRewrites)
}

// checkInstalledPods runs one health check, and verifies before and after it that the manifests are unmodified.
func (c *healthChecker) checkInstalledPods(ctx context.Context, want health.DesiredState) error {
	c.repairer.Repair()
	waitCtx, cancel := c.repairer.CancelOnRepair(ctx)
	defer cancel(nil)
	scan, err := c.dir.Scan()
	if err != nil {
		return err
	}
	set := want.Running
	if want.Running, err = findInstalledManifests(scan, set); err != nil {
		return err
	}
	// want.Removed includes the Pods that are removed only temporarily to free their ports.
	previous := manifestset.Union(c.in.leftover, want.Removed)
	want.Removed = manifestset.WithoutFilesOf(previous, scan.Installed(previous))
	if c.in.hasTimedOut {
		want.Timeout = recheckTimeout
	} else {
		want.TerminationTimeout = longestGracePeriod(manifestset.Union(c.in.set, c.in.leftover))
	}
	want.OnAPIServerReady = c.encryption.watchEncryption(c.in.Change)
	canRollBack := !c.in.IsRollingBack() && c.ledger.CanRollBack(c.in.Change)
	if canRollBack { // Otherwise a failure would only leave the node degraded.
		want.KubeletView = c.in.KubeletView
		want.EarlyProbes = c.early // A write that follows too early must be reversible.
		want.FailsOnExit = c.in.findNewOnlyEtcd(want.Running, scan.Pods())
		want.Kubelet = c.in.firstKubelet
	}
	if c.isLastCheck && !c.in.IsRollingBack() {
		want.CheckCluster = combineChecks(c.watchClients(want.Running), c.watchLeaders(want.Running, cmp.Or(want.Timeout, c.timeout)))
		want.MinSoak = longestProbeDelay(c.in.Change, want.Running)
	}
	c.start.beginCheck(&want, canRollBack)
	checkKeys := c.encryption.watchNeededKeys(c.in.Change)
	want.OnUnhealthy = func(ctx context.Context) error {
		if canRollBack {
			c.outage.sampleIfDue(ctx, scan.Pods())
		}
		if err := cmp.Or(c.checkStamps(want.Running), checkKeys(ctx)); err != nil {
			return err
		}
		return c.start.sampleStart(ctx, want.Running, scan.Pods(), c.outage.isLacking)
	}
	healthErr := c.waiter.waitForHealth(waitCtx, want)
	if canRollBack {
		healthErr = c.outage.excuse(ctx, scan.Pods(), healthErr)
	}
	healthErr = c.start.explain(ctx, want.Running, healthErr)
	if healthErr == nil {
		healthErr = c.etcd.CheckCluster(ctx, c.in.Change, want.Running)
	}
	if healthErr == nil {
		c.in.hasTimedOut = false // The node has recovered.
	}
	c.repairer.Repair()
	if scan, err = c.dir.Scan(); err != nil {
		return err
	}
	// A concurrent edit may have caused the failure, which then must not count against the revision.
	installed, err := findInstalledManifests(scan, set)
	if err != nil {
		return err
	}
	hasSameStamps := slices.EqualFunc(installed, want.Running, func(a, b render.Manifest) bool { return a.Stamp == b.Stamp })
	if !hasSameStamps || errors.Is(context.Cause(waitCtx), upgraderepair.ErrManifestRewritten) {
		return upgraderepair.ErrManifestRewritten
	}
	return healthErr
}

// checkStamps ends a health check whose Pod can never appear, because another version of its file has taken the place of the one
// that perch wrote. An operator who restarts a Pod by moving its manifest out and back does that.
func (c *healthChecker) checkStamps(running render.Manifests) error {
	c.waiter.writeLock.Lock()
	defer c.waiter.writeLock.Unlock()
	scan, _ := c.dir.Scan() // The scan after the health check reports the error.
	for _, found := range scan.Installed(running) {
		if found.Stamp != running.Of(found.File).Stamp {
			return upgraderepair.ErrManifestRewritten
		}
	}
	return nil
}

// findInstalledManifests returns the manifests of a set as they are in the manifest directory. A missing or edited
// manifest is an error, because the health of its Pod would not reflect the revision.
func findInstalledManifests(scan manifestdir.Scan, set render.Manifests) (render.Manifests, error) {
	found := scan.Installed(set)
	for _, manifest := range set {
		if !manifestset.Contains(found, manifest) {
			return nil, fmt.Errorf("another process removed or edited %s during the change", manifest.File)
		}
	}
	return found, nil
}

// findSettledPods returns the Pods that must be healthy before the next change. These are the Pods up to the given wave
// and the Pods that have just changed, except those with a pending change. Pods of later waves may be unhealthy in the
// meantime, because the controller manager and the scheduler exit whenever the API server is down for a few seconds.
func findSettledPods(set render.Manifests, pending []manifestdir.Change, wave int, changed []string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		isLater := m.Wave() > wave && !slices.Contains(changed, m.File)
		return isLater || slices.ContainsFunc(pending, func(c manifestdir.Change) bool { return c.File == m.File })
	})
}

// findDisplacedPods returns the Pods that are temporarily absent from the manifest directory. If Pods take over each
// other's ports in a cycle, one of them is removed first and added last.
func findDisplacedPods(pending []manifestdir.Change) render.Manifests {
	var displaced render.Manifests
	for _, change := range pending {
		if change.Action == manifestdir.Add && change.Old != nil {
			displaced = append(displaced, *change.Old)
		}
	}
	return displaced
}

// longestGracePeriod returns the longest termination grace period of the given Pods, up to maxGracePeriod.
func longestGracePeriod(manifests render.Manifests) time.Duration {
	var longest time.Duration
	for _, manifest := range manifests {
		grace := defaultGracePeriod
		if seconds := manifest.Pod.Spec.TerminationGracePeriodSeconds; seconds != nil {
			grace = time.Duration(min(*seconds, int64(maxGracePeriod/time.Second))) * time.Second
		}
		longest = max(longest, grace)
	}
	return longest
}
