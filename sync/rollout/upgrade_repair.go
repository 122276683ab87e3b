package rollout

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
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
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

// upgradeRepairState is shared by the reconcile loop and the watcher of the manifest directory.
type upgradeRepairState struct {
	lock writeLock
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

// UpgradeRepairer repairs the manifests that a tool such as kubeadm writes during an upgrade.
type UpgradeRepairer struct {
	*upgradeRepairState
	ledger ledger
	log    logrus.FieldLogger
}

// UpgradeRepairer returns the component that repairs upgrades.
func (r *Rollout) UpgradeRepairer() UpgradeRepairer {
	return UpgradeRepairer{upgradeRepairState: &r.upgradeRepairState, ledger: r.ledger(), log: r.Log}
}

// replacement is a control-plane manifest that another tool may have written.
type replacement struct {
	found render.Manifest
	// isFresh is true if it is known to have been written within maxRepairDelay.
	isFresh bool
	// previous is the manifest that a fresh one has replaced. It is nil if an earlier process has seen that manifest.
	previous *render.Manifest
}

// upgradeRepair is the manifest that is to be written instead of a tool's.
type upgradeRepair struct {
	repaired render.Manifest
	// lostProtections names the encryption and the audit that the tool's API server lacks.
	lostProtections []string
	// obstacle explains why it is not written. It is empty if it is.
	obstacle string
}

// Repair repairs the manifests that need it, and logs any error.
func (u UpgradeRepairer) Repair() {
	u.acquire()
	defer u.lock.Unlock()
	if scan, err := u.ledger.dir.Scan(); err == nil { // The sync reports the error.
		u.repairAll(scan, u.findFreshReplacements(scan))
	}
}

// RepairConcurrently is like Repair, but may be called from any goroutine, whatever the Rollout is doing.
func (u UpgradeRepairer) RepairConcurrently() {
	u.acquire()
	defer u.lock.Unlock()
	dir := u.ledger.dir.Reopen()
	scan, err := dir.Scan()
	if err != nil {
		return
	}
	replacements := u.findFreshReplacements(scan)
	if len(replacements) == 0 {
		return
	}
	// The state is read after the directory, so it knows every change whose writes the scan includes.
	store, err := u.ledger.store.Reopen()
	if err != nil {
		u.logError(err)
		return
	}
	u.ledger = ledger{ledgerState: &ledgerState{}, dir: dir, store: store, log: u.log}
	u.repairAll(scan, replacements)
}

// acquire takes the lock, and reads the recorded repairs if this process has not done so.
func (u UpgradeRepairer) acquire() {
	u.lock.Lock()
	if u.repairs == nil {
		u.repairs = state.ReadUpgradeRepairs(u.ledger.store.Dir())
		u.seen = map[string]render.Manifest{}
		u.merged = map[string]mergedManifest{}
	}
}

// findFreshReplacements returns the control-plane manifests that another tool has just written, and remembers the scan for the
// next call.
func (u UpgradeRepairer) findFreshReplacements(scan manifestdir.Scan) (replacements []replacement) {
	for _, found := range scan.Pods() {
		previous, wasSeen := u.seen[found.File]
		isChanged := !wasSeen || previous.Digest != found.Digest || previous.Stamp != found.Stamp
		if isChanged && len(controlplane.Detect(found.Pod)) == 0 {
			continue
		}
		u.seen[found.File] = found
		switch {
		case isWrittenByPerch(found):
		case wasSeen && isChanged && u.ledger.dir.HasChangedWithin(found.File, maxRepairDelay):
			replacements = append(replacements, replacement{found: found, isFresh: true, previous: &previous})
		case u.isUnfinished(found):
			replacements = append(replacements, replacement{found: found, isFresh: true})
		}
	}
	return replacements
}

// isUnfinished reports whether a crash or an error has just interrupted the repair of a manifest.
func (u UpgradeRepairer) isUnfinished(found render.Manifest) bool {
	last, exists := u.repairs[found.File]
	return exists && !last.IsWritten && last.Original == string(found.Data) && time.Since(last.Time).Abs() < maxRepairDelay
}

// isWrittenByPerch reports whether a manifest is unchanged since perch wrote it.
func isWrittenByPerch(m render.Manifest) bool { return m.Stamp.Digest == m.Digest }

func (u UpgradeRepairer) repairAll(scan manifestdir.Scan, replacements []replacement) {
	known := u.ledger.knownManifestSets()
	for _, r := range replacements {
		if slices.ContainsFunc(known, func(set render.Manifests) bool { return containsManifest(set, r.found) }) {
			continue
		}
		repair, err := u.planRepair(r)
		if err == nil && repair != nil && repair.obstacle == "" {
			err = u.writeRepair(scan, r.found, repair.repaired)
		}
		if err != nil && !errors.Is(err, errDirectoryChanged) {
			u.logError(err)
		}
	}
}

// planRepair returns the repair of a manifest. It returns nil if the manifest lacks nothing, or is ordinary drift.
func (u UpgradeRepairer) planRepair(r replacement) (*upgradeRepair, error) {
	owned, err := u.ledger.ownedRevision()
	if err != nil {
		return nil, nil //nolint:nilerr // The sync reports a lost revision.
	}
	base := u.findBase(r, owned.Manifests)
	if base == nil || base.String() != r.found.String() {
		return nil, nil
	}
	// last is the manifest whose Pod is running.
	last := r.found
	if r.isFresh {
		last = *cmp.Or(r.previous, base)
	}
	losesData := runsEtcd(last) && runsEtcd(r.found) && u.locateEtcdData(last).IsLostAt(u.locateEtcdData(r.found))
	if losesData && !u.locateEtcdData(last).IsKeptBy(u.locateEtcdData(*base)) {
		base = &last // The data was moved or restored, and Git does not have its new place yet.
	}
	repaired, err := u.mergeVersions(*base, r.found)
	if err != nil {
		return nil, err
	}
	repair := &upgradeRepair{repaired: repaired, lostProtections: listLostProtections(*base, r.found)}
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
	mayLoseKeys := hasOtherEncryption(last, repaired) && (!r.isFresh || locateEncryptionConfig(&repaired) == "")
	// A server that does not start makes kubeadm restore its backup, which is better than one that serves wrongly.
	mustNotRun := losesData || isProtected(*base)
	switch previous := u.repairs[r.found.File]; {
	case previous.HasCrashed && previous.Digest == repaired.Digest:
		repair.obstacle = "it crashed with them; correct its flags for the new version in the same commit"
	case mayLoseKeys:
		repair.obstacle = "it may have stored objects with an encryption configuration that is not the one in Git"
	case len(objections) > 0 && !mustNotRun:
		repair.obstacle = objections[0].Reason
	case u.isHeld(r.found):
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

func (u UpgradeRepairer) mergeVersions(base, found render.Manifest) (render.Manifest, error) {
	if last := u.merged[found.File]; last.base == base.Digest && last.found == found.Digest {
		return last.result, nil
	}
	result, err := withVersionsOf(base, found)
	if err == nil {
		u.merged[found.File] = mergedManifest{base: base.Digest, found: found.Digest, result: result}
	}
	return result, err
}

func (u UpgradeRepairer) isHeld(m render.Manifest) bool {
	holds := u.ledger.store.Holds()
	return holds.Node != nil || len(holds.FilterHeld([]string{m.String()})) > 0
}

func (u UpgradeRepairer) locateEtcdData(m render.Manifest) etcd.Data {
	return etcd.LocateData(VolumeManager{store: u.ledger.store}.withVolumes(m))
}

// findBase returns the manifest whose settings a repair restores, or nil if perch does not manage the file. That is the
// confirmed one, unless a change has put a newer one in place, which may have moved etcd's data or added an encryption key.
func (u UpgradeRepairer) findBase(r replacement, owned render.Manifests) *render.Manifest {
	base := owned.Of(r.found.File)
	isPreviousOwn := r.previous != nil && isWrittenByPerch(*r.previous)
	if change := u.ledger.openChange(); change != nil {
		target, _ := u.ledger.loadRevision(change.To.Digest) // The change reports a lost revision.
		if isPreviousOwn && containsManifest(target, *r.previous) {
			return r.previous
		}
		if served := u.ledger.findServedAPIServer(*change).Of(r.found.File); served != nil {
			return served
		}
	}
	if base != nil && isPreviousOwn && hasOtherEncryption(*r.previous, *base) {
		return r.previous
	}
	return base
}

// writeRepair records a repair and writes its manifest.
func (u UpgradeRepairer) writeRepair(scan manifestdir.Scan, found, repaired render.Manifest) error {
	record := state.UpgradeRepair{Time: now(), Original: string(found.Data), Digest: repaired.Digest, Attempt: u.newAttempt(scan)}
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
	if u.cancelCheck != nil {
		u.cancelCheck(errManifestRewritten)
	}
	u.log.WithField("pod", found.String()).Warn("another tool has replaced the manifest; restored everything but the version")
	return nil
}

// newAttempt returns a perch/attempt that gives the Pod a new UID. kubeadm waits for a new one even if it repeats an upgrade.
func (u UpgradeRepairer) newAttempt(scan manifestdir.Scan) int {
	highest := max(u.ledger.store.State().Attempt, scan.HighestAttempt())
	for _, repair := range u.repairs {
		highest = max(highest, repair.Attempt)
	}
	return highest + 1
}

// saveRepair records a repair. A full disk must not prevent it, so an error is only logged.
func (u UpgradeRepairer) saveRepair(file string, repair state.UpgradeRepair) {
	u.repairs[file] = repair
	if err := state.SaveUpgradeRepairs(u.ledger.store.Dir(), u.repairs); err != nil {
		u.logError(fmt.Errorf("record the repair of %s: %w", file, err))
	}
}

// replaceManifest writes next instead of old. It returns errDirectoryChanged if old is no longer in place.
func (u UpgradeRepairer) replaceManifest(old, next render.Manifest, attempt int) (err error) {
	dir := u.ledger.dir
	if info, err := os.Lstat(filepath.Join(dir.Path(), old.File)); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("replace %s: it is not a regular file", old.File)
	}
	change := manifestdir.Change{Action: manifestdir.Replace, File: old.File, Old: &old, New: &next}
	for range maxRepairWrites {
		err = dir.ApplyIf(change, attempt, func() error {
			scan, err := dir.Scan()
			if err == nil && !containsManifest(scan.Pods(), old) {
				return errDirectoryChanged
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

func (u UpgradeRepairer) logError(err error) {
	if err.Error() != u.lastError {
		u.log.WithError(err).Error("failed to repair a manifest that another tool has replaced")
	}
	u.lastError = err.Error()
}

// cancelOnRepair returns a context that the next repair cancels with errManifestRewritten.
func (u UpgradeRepairer) cancelOnRepair(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	u.acquire()
	defer u.lock.Unlock()
	ctx, u.cancelCheck = context.WithCancelCause(ctx)
	return ctx, u.cancelCheck
}

// HasRecentRepair reports whether a manifest was repaired in the last few minutes.
func (u UpgradeRepairer) HasRecentRepair() bool {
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
func (u UpgradeRepairer) ConfirmRepair(working render.Manifest) {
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
func (u UpgradeRepairer) UndoRepair(crashing render.Manifest) bool {
	u.acquire()
	defer u.lock.Unlock()
	record, exists := u.repairs[crashing.File]
	isClient := !slices.ContainsFunc(controlplane.Detect(crashing.Pod), func(c controlplane.Component) bool { return !controlplane.IsAPIClient(c.Name) })
	if !exists || record.Digest != crashing.Digest || !isClient || u.ledger.openChange() != nil {
		return false
	}
	mayHaveWorked := record.HasWorked || !isRecent(record) // The agent may have been stopped since.
	if mayHaveWorked || u.isHeld(crashing) {
		return false
	}
	scan, err := u.ledger.dir.Scan()
	if err != nil || containsManifest(u.ledger.knownManifestSets()[0], crashing) { // A commit has recorded the version.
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
