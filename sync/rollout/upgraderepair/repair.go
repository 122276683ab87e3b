// Package upgraderepair recognizes an upgrade by another tool, such as kubeadm, and restores the settings from Git that it has dropped.
package upgraderepair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
)

// This file restores everything but the version in a control-plane manifest that another tool has replaced. The kubelet
// needs more than ten seconds to start the tool's Pod, so a prompt repair causes no further restart, and that Pod never
// runs. A repair is therefore a single write outside any change, and waits for nothing.
//
// That does not hold for a manifest that is found late, for example after a hold. Its Pod is running, and all nodes might
// restart theirs at once, with flags that the new version may reject. It stays until a commit replaces it with all safeguards.

const (
	// maxRepairDelay is how long after a tool's write its Pod is assumed to be restarting anyway.
	maxRepairDelay = 30 * time.Second
	// repairWatchDuration is how long after a repair the agent checks the Pods frequently, and may undo the repair.
	repairWatchDuration = 10 * time.Minute
	// maxRepairWrites is how often a write is attempted. A change that begins meanwhile removes its temporary file.
	maxRepairWrites = 2
)

// ErrManifestRewritten ends a health check that is waiting for a Pod that the kubelet no longer has.
var ErrManifestRewritten = errors.New("a manifest was written again during the health check")

var errManifestChanged = errors.New("the manifest has changed again")

// sharedState is shared by the reconcile loop and the watcher of the manifest directory.
type sharedState struct {
	lock wait.Mutex
	// seen holds the last control-plane manifest that was found in each file.
	seen map[string]render.Manifest
	// merged caches the last result of withVersionsOf for each file, because the warnings need it after every sync.
	merged map[string]mergedManifest
	// repairs is nil until it has been read. It may be ahead of the disk.
	repairs state.UpgradeRepairs
	// lastError is the last error that was logged.
	lastError string
	// cancelCheck ends the most recent health check. Calling it after that check is harmless.
	cancelCheck context.CancelCauseFunc
}

// Repairer repairs the manifests that a tool such as kubeadm writes during an upgrade. Its copies share their state.
type Repairer struct {
	*sharedState
	dir    *manifestdir.Dir
	store  *state.Store
	ledger *ledger.Ledger
	edits  *edits.Keeper
	log    logrus.FieldLogger
	// isReportOnly leaves all manifests as they are.
	isReportOnly bool
}

// New returns a Repairer. If isReportOnly is true, it only warns.
func New(dir *manifestdir.Dir, store *state.Store, l *ledger.Ledger, keeper *edits.Keeper, log logrus.FieldLogger, isReportOnly bool) Repairer {
	shared := &sharedState{seen: map[string]render.Manifest{}, merged: map[string]mergedManifest{}, cancelCheck: func(error) {}}
	return Repairer{sharedState: shared, dir: dir, store: store, ledger: l, edits: keeper, log: log, isReportOnly: isReportOnly}
}

// replacement is a control-plane manifest that another tool may have written.
type replacement struct {
	found render.Manifest
	// isFresh is true if it is known to have been written within maxRepairDelay.
	isFresh bool
	// previous is the manifest that a fresh one has replaced. It is nil if an earlier process has seen that manifest.
	previous *render.Manifest
}

// plannedRepair is the manifest that is to be written instead of a tool's.
type plannedRepair struct {
	repaired render.Manifest
	// lostProtections names the encryption and the audit that the tool's API server lacks.
	lostProtections []string
	// obstacle explains why it is not written. It is empty if it is.
	obstacle string
}

// Repair repairs the manifests that need it, and logs any error.
func (u Repairer) Repair() {
	if u.isReportOnly {
		return
	}
	u.acquire()
	defer u.lock.Unlock()
	if scan, err := u.dir.Scan(); err == nil { // The sync reports the error.
		u.repairAll(scan, u.findFreshReplacements(scan))
	}
}

// RepairConcurrently is like Repair, but may be called from any goroutine, whatever the Rollout is doing.
func (u Repairer) RepairConcurrently() {
	if u.isReportOnly {
		return
	}
	u.acquire()
	defer u.lock.Unlock()
	dir := u.dir.Reopen()
	scan, err := dir.Scan()
	if err != nil {
		return
	}
	replacements := u.findFreshReplacements(scan)
	if len(replacements) == 0 {
		return
	}
	// The state is read after the directory, so it knows every change whose writes the scan includes.
	store, err := u.store.Reopen()
	if err != nil {
		u.logError(err)
		return
	}
	u.dir = dir
	u.store = store
	u.ledger = ledger.New(dir, store, u.log)
	u.repairAll(scan, replacements)
}

// acquire takes the lock, and reads the recorded repairs if this process has not done so.
func (u Repairer) acquire() {
	u.lock.Lock()
	if u.repairs == nil {
		u.repairs = state.ReadUpgradeRepairs(u.store.Dir())
	}
}

// findFreshReplacements returns the control-plane manifests that another tool has just written, and remembers the scan for the
// next call.
func (u Repairer) findFreshReplacements(scan manifestdir.Scan) (replacements []replacement) {
	for _, found := range scan.Pods() {
		previous, wasSeen := u.seen[found.File]
		isChanged := !wasSeen || previous.Digest != found.Digest || previous.Stamp != found.Stamp
		if isChanged && len(controlplane.Detect(found.Pod)) == 0 {
			continue
		}
		u.seen[found.File] = found
		switch {
		case IsWrittenByPerch(found):
		case wasSeen && isChanged && u.dir.HasChangedWithin(found.File, maxRepairDelay):
			replacements = append(replacements, replacement{found: found, isFresh: true, previous: &previous})
		case u.isUnfinished(found):
			replacements = append(replacements, replacement{found: found, isFresh: true})
		}
	}
	return replacements
}

// isUnfinished reports whether a crash or an error has just interrupted the repair of a manifest.
func (u Repairer) isUnfinished(found render.Manifest) bool {
	last, exists := u.repairs[found.File]
	return exists && !last.IsWritten && last.Original == string(found.Data) && time.Since(last.Time).Abs() < maxRepairDelay
}

// IsWrittenByPerch reports whether a manifest is unchanged since perch wrote it.
func IsWrittenByPerch(m render.Manifest) bool { return m.Stamp.Digest == m.Digest }

func (u Repairer) repairAll(scan manifestdir.Scan, replacements []replacement) {
	known := u.ledger.KnownManifestSets()
	for _, r := range replacements {
		if manifestset.IsInAny(known, r.found) {
			continue
		}
		repair, err := u.planRepair(r)
		if err == nil && repair != nil && repair.obstacle == "" {
			err = u.writeRepair(scan, r.found, repair.repaired)
		}
		if err != nil && !errors.Is(err, errManifestChanged) {
			u.logError(err)
		}
	}
}

// planRepair returns the repair of a manifest. It returns nil if the manifest lacks nothing, or is ordinary drift or a kept edit.
func (u Repairer) planRepair(r replacement) (*plannedRepair, error) {
	owned, err := u.ledger.OwnedRevision()
	if err != nil {
		return nil, nil //nolint:nilerr // The sync reports a lost revision.
	}
	base := u.findBase(r, owned.Manifests)
	if base == nil || base.String() != r.found.String() {
		return nil, nil
	}
	if manifestset.Contains(owned.Manifests, *base) && u.edits.FindReason(*base, r.found) != "" {
		return nil, nil
	}
	// last is the manifest whose Pod is running.
	last := r.found
	if r.isFresh {
		last = *cmp.Or(r.previous, base)
	}
	losesData := manifestset.RunsEtcd(last) && manifestset.RunsEtcd(r.found) && u.locateEtcdData(last).IsLostAt(u.locateEtcdData(r.found))
	if losesData && !u.locateEtcdData(last).IsKeptBy(u.locateEtcdData(*base)) {
		base = &last // The data was moved or restored, and Git does not have its new place yet.
	}
	repaired, err := u.mergeVersions(*base, r.found)
	if err != nil {
		return nil, err
	}
	repair := &plannedRepair{repaired: repaired, lostProtections: listLostProtections(*base, r.found)}
	isUpgrade := repaired.Digest != base.Digest
	isUrgent := r.isFresh && (losesData || len(repair.lostProtections) > 0)
	// An edit of only the image leaves a stamp that does not match, for which the commit would restart the Pod.
	needsStamp := r.isFresh && r.found.Stamp.Digest != ""
	isComplete := r.found.Digest == repaired.Digest && !needsStamp
	if isComplete || (!isUpgrade && !isUrgent) {
		return nil, nil
	}

	objections := guard.RemoveOverridden(guard.CheckUpgradeRepair(*base, last, repaired), owned.Overrides)
	// A drift repair may return to Git's encryption configuration, but it never drops the only one.
	mayLoseKeys := hasOtherEncryption(last, repaired) && (!r.isFresh || manifestset.LocateEncryptionConfig(&repaired) == "")
	// A server that does not start makes kubeadm restore its backup, which is better than one that serves wrongly.
	mustNotRun := losesData || isProtected(*base)
	switch previous := u.repairs[r.found.File]; {
	case previous.HasCrashed && previous.Digest == repaired.Digest:
		repair.obstacle = "it crashed with them; correct its flags for the new version in the same commit"
	case mayLoseKeys:
		repair.obstacle = "it may have stored objects with an encryption configuration that is not the one in Git"
	case len(objections) > 0 && !mustNotRun:
		repair.obstacle = objections[0].Reason
	case u.edits.IsHeld(r.found):
		repair.obstacle = "it is held"
	case !r.isFresh:
		repair.obstacle = "they were not restored during the upgrade, and only a commit can now restart the Pod safely"
	}
	return repair, nil
}

// mergedManifest is the result of withVersionsOf for two digests.
type mergedManifest struct {
	base, found string
	result      render.Manifest
}

func (u Repairer) mergeVersions(base, found render.Manifest) (render.Manifest, error) {
	if last := u.merged[found.File]; last.base == base.Digest && last.found == found.Digest {
		return last.result, nil
	}
	result, err := withVersionsOf(base, found)
	if err == nil {
		u.merged[found.File] = mergedManifest{base: base.Digest, found: found.Digest, result: result}
	}
	return result, err
}

func (u Repairer) locateEtcdData(m render.Manifest) etcd.Data {
	return etcd.LocateData(mounts.WithVolumes(u.store, m))
}

// findBase returns the manifest whose settings a repair restores, or nil if perch does not manage the file. That is the
// confirmed one, unless a change has put a newer one in place, which may have moved etcd's data or added an encryption key.
func (u Repairer) findBase(r replacement, owned render.Manifests) *render.Manifest {
	base := owned.Of(r.found.File)
	isPreviousOwn := r.previous != nil && IsWrittenByPerch(*r.previous)
	if change := u.ledger.OpenChange(); change != nil {
		target, _ := u.ledger.LoadRevision(change.To.Digest) // The change reports a lost revision.
		if isPreviousOwn && manifestset.Contains(target, *r.previous) {
			return r.previous
		}
		if served := u.ledger.FindServedAPIServer(*change).Of(r.found.File); served != nil {
			return served
		}
	}
	if base != nil && isPreviousOwn && hasOtherEncryption(*r.previous, *base) {
		return r.previous
	}
	return base
}

// writeRepair records a repair and writes its manifest.
func (u Repairer) writeRepair(scan manifestdir.Scan, found, repaired render.Manifest) error {
	record := state.UpgradeRepair{Time: state.Now(), Original: string(found.Data), Digest: repaired.Digest, Attempt: u.newAttempt(scan)}
	if u.isUnfinished(found) {
		record.Time = u.repairs[found.File].Time
	}
	if last := u.repairs[found.File]; last.Digest == repaired.Digest {
		record.HasWorked = last.HasWorked
	}
	u.saveRepair(found.File, record)
	if err := u.replaceManifest(found, repaired, record.Attempt); err != nil {
		return err
	}
	record.IsWritten = true
	u.saveRepair(found.File, record)
	u.cancelCheck(ErrManifestRewritten)
	if manifestset.IsInAny(u.ledger.KnownManifestSets(), repaired) { // The record of an upgrade already has the tool's manifest.
		u.edits.Save(found.File, found.Data, repaired.Digest)
	}
	u.log.WithField("pod", found.String()).Warn("another tool has replaced the manifest; restored everything but the version")
	return nil
}

// newAttempt returns a perch/attempt that gives the Pod a new UID. kubeadm waits for a new one even if it repeats an upgrade.
func (u Repairer) newAttempt(scan manifestdir.Scan) int {
	highest := max(u.store.State().Attempt, scan.HighestAttempt())
	for _, repair := range u.repairs {
		highest = max(highest, repair.Attempt)
	}
	return highest + 1
}

// saveRepair records a repair. A full disk must not prevent it, so an error is only logged.
func (u Repairer) saveRepair(file string, repair state.UpgradeRepair) {
	u.repairs[file] = repair
	if err := state.SaveUpgradeRepairs(u.store.Dir(), u.repairs); err != nil {
		u.logError(fmt.Errorf("record the repair of %s: %w", file, err))
	}
}

// replaceManifest writes next instead of old. It returns errManifestChanged if old is no longer in place.
func (u Repairer) replaceManifest(old, next render.Manifest, attempt int) (err error) {
	dir := u.dir
	if info, err := os.Lstat(filepath.Join(dir.Path(), old.File)); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("replace %s: it is not a regular file", old.File)
	}
	change := manifestdir.Change{Action: manifestdir.Replace, File: old.File, Old: &old, New: &next}
	for range maxRepairWrites {
		err = dir.ApplyIf(change, attempt, func() error {
			scan, err := dir.Scan()
			if err == nil && !manifestset.Contains(scan.Pods(), old) {
				return errManifestChanged
			}
			return err
		})
		if err == nil {
			u.seen[old.File] = withStamp(next, attempt)
		}
		if !errors.Is(err, os.ErrNotExist) {
			break
		}
	}
	return err
}

// withStamp returns a manifest as a scan finds it after it has been written.
func withStamp(m render.Manifest, attempt int) render.Manifest {
	m.Stamp = render.Stamp{Digest: m.Digest, Attempt: attempt}
	return m
}

func (u Repairer) logError(err error) {
	if err.Error() != u.lastError {
		u.log.WithError(err).Error("failed to repair a manifest that another tool has replaced")
	}
	u.lastError = err.Error()
}

// CancelOnRepair returns a context that the next repair cancels with ErrManifestRewritten.
func (u Repairer) CancelOnRepair(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	u.acquire()
	defer u.lock.Unlock()
	ctx, u.cancelCheck = context.WithCancelCause(ctx)
	return ctx, u.cancelCheck
}

// HasRecentRepair reports whether a manifest was repaired in the last few minutes.
func (u Repairer) HasRecentRepair() bool {
	u.acquire()
	defer u.lock.Unlock()
	for _, repair := range u.repairs {
		if isRecent(repair) {
			return true
		}
	}
	return false
}

func isRecent(repair state.UpgradeRepair) bool {
	return time.Since(repair.Time).Abs() < repairWatchDuration
}

// ConfirmRepair records that the Pod of a manifest works. If that manifest is a repair, UndoRepair no longer replaces it.
func (u Repairer) ConfirmRepair(working render.Manifest) {
	u.acquire()
	defer u.lock.Unlock()
	if record := u.repairs[working.File]; record.Digest == working.Digest && !record.HasWorked {
		record.HasWorked = true
		u.saveRepair(working.File, record)
	}
}

// UndoRepair puts the tool's manifest back in place of a repaired controller manager or scheduler that is crashing and has
// never worked, and reports whether it did. kubeadm restores its own backup if etcd or the API server does not start, but it
// takes any other Pod for healthy once that has been created (cmd/kubeadm/app/util/apiclient, WaitForPodsWithLabel).
func (u Repairer) UndoRepair(crashing render.Manifest) bool {
	u.acquire()
	defer u.lock.Unlock()
	record, exists := u.repairs[crashing.File]
	isClient := !slices.ContainsFunc(controlplane.Detect(crashing.Pod), func(c controlplane.Component) bool { return !controlplane.IsAPIClient(c.Name) })
	if u.isReportOnly || !exists || record.Digest != crashing.Digest || !isClient || u.ledger.OpenChange() != nil {
		return false
	}
	mayHaveWorked := record.HasWorked || !isRecent(record) // The agent may have been stopped since.
	if mayHaveWorked || u.edits.IsHeld(crashing) {
		return false
	}
	scan, err := u.dir.Scan()
	if err != nil || manifestset.Contains(u.ledger.KnownManifestSets()[0], crashing) { // A commit has recorded the version.
		return false
	}
	original, err := render.Parse(crashing.File, []byte(record.Original))
	if err != nil || original.Digest == crashing.Digest {
		return false
	}
	record.HasCrashed = true
	record.Attempt = u.newAttempt(scan)
	u.saveRepair(crashing.File, record)
	if err := u.replaceManifest(crashing, original, record.Attempt); err != nil {
		u.logError(err)
		return false
	}
	u.log.WithField("pod", crashing.String()).Warn("the Pod crashes with its new version and the settings from Git; put the other tool's manifest back")
	return true
}
