package rollout

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// beginChange records a change before any manifest is written, so that the next process can finish it after a crash. It
// replaces an unfinished change, which starts from the same revision.
func (r *Rollout) beginChange(ctx context.Context, p *plan) (*ledger.Change, error) {
	revisions := []state.Revision{p.from, p.next}
	if len(p.replacedEdits) > 0 { // If both have the same content, the stored revision must name the new commit.
		slices.Reverse(revisions)
	}
	for _, revision := range revisions {
		if err := r.store.Stage(revision); err != nil {
			return nil, err
		}
	}
	if err := r.volumes.Write(p.incomingManifests()); err != nil { // finishChange writes the other volumes.
		return nil, fmt.Errorf("%w; nothing was changed on this node", err)
	}
	if p.kind == state.KindUpdate { // Any other kind may be the way back itself, so finishChange only tries.
		if err := r.reserve.acquire(p.from.Manifests, p.set); err != nil {
			return nil, fmt.Errorf("%w; nothing was changed on this node, because a rollback would need that space", err)
		}
	}
	var baseline state.UnhealthyPods
	if p.policy().NeedsBaseline {
		baseline = r.takeBaseline(ctx, p)
	}
	view := r.readKubeletView(ctx, p)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	// These checks run again because a pull may have taken an hour, and a hold takes effect immediately.
	if err := runChecks(ctx, p, r.preflight.operatorChecks()); err != nil {
		return nil, err
	}
	r.edits.rememberPushed()
	if p.ForceRepair {
		r.edits.forgetAll()
	}
	if r.edits.dropFailingEdits(p, baseline) {
		if err := r.store.Stage(p.from); err != nil {
			return nil, err
		}
	}
	stored := r.store.State()
	t := &ledger.Change{RehearsedStart: p.rehearsedStart, Transaction: state.Transaction{
		Kind:      p.kind,
		Source:    p.next.Source,
		FromStore: p.next.Source != state.SourceGit,
		From:      p.from.Origin,
		To:        p.next.Origin,
		Started:   state.Now(),
		Attempt:   max(stored.Attempt, p.highestAttempt),
		Adopted:   p.adopted,
		Baseline:  baseline,
		Overrides: guard.StoredOverrides(p.next.Overrides, p.next.Manifests),
		Trigger:   p.findTrigger(r.store),

		UsedOverrides:  p.listUsedOverrides(),
		Untested:       r.rehearsals.listUntested(p),
		Causes:         p.next.Causes.Since(stored.Confirmed),
		WaitingDigest:  r.findWaitingDigest(p),
		KubeletView:    view,
		LeaderFiles:    p.leaderFiles,
		Endpoint:       p.endpoint,
		NeedsAdmission: p.needsAdmission,
		NeedsAccess:    p.access.IsNeeded,
		AgentWrites:    p.access.Writes,
		MayDropKeys:    mayDropKeys(p.next),
		HasBarrier:     p.next.HasBarrier,
	}}
	if len(p.replacedEdits) > 0 && p.from.Digest == p.next.Digest {
		t.OriginalFrom = stored.Confirmed.Digest
	}
	if p.replaces != nil {
		r.replaceChange(&stored, *p.replaces, t)
	}
	t.HadExternalQuorum = t.HadExternalQuorum || p.hasExternalQuorum
	for _, edit := range p.listRecordedEdits() {
		if manifestset.Contains(p.from.Manifests, edit) { // It is new to Git, so its Pod must not count as untouched and exempt.
			delete(t.Baseline, edit.File)
		}
	}
	if p.restart != nil {
		t.RestartFiles = p.restart.files
		t.Trigger = p.restart.trigger
		t.RequestedAt = p.restart.requestedAt
		if p.replaces != nil { // A Pod that the failed restart has broken must not count as unhealthy from before.
			t.Baseline = p.replaces.Baseline
		}
	}
	stored.Facts.MarkFound(r.unownedFiles(p))
	stored.HighestKubernetes = r.skew.highestKubernetes(p)
	stored.HighestMinCompatibility = r.skew.highestMinCompatibility(p)
	stored.IsAwaitingCluster = r.isAwaitingCluster(p)
	stored.InProgress = new(t.Clone())
	if err := r.store.SaveNewChange(stored); err != nil {
		return nil, err
	}
	r.ledger.RememberChange(t)
	r.logChangeStart(p)
	return t, nil
}

// readKubeletView returns what the kubelet must still get from the API server after a change, or nil.
func (r *Rollout) readKubeletView(ctx context.Context, p *plan) *kubeapi.KubeletView {
	switch {
	case slices.Contains(listOverriddenChecks(p.next), rehearsal.CheckKubeletCredential):
		return nil
	case p.replaces != nil: // The change that is being replaced may have locked the kubelet out already.
		return p.replaces.KubeletView
	default:
		return r.node.ReadKubeletView(ctx, p.inPlace)
	}
}

// findTrigger returns the cause of a change, for the history.
func (p *plan) findTrigger(store *state.Store) state.Trigger {
	if hold := store.Holds().Node; hold != nil && hold.Revision == p.next.Digest {
		return state.Trigger{Kind: state.TriggerRollback, Operator: hold.Operator, OperatorReason: hold.Reason}
	}
	if last := store.State().Facts.Revision(p.next.Digest).LastChange.Outcome; last == lifecycle.RolledBack || last == lifecycle.Refused {
		return state.Trigger{Kind: state.TriggerRetry}
	}
	return state.Trigger{}
}

// findWaitingDigest returns the desired revision if a change leaves it waiting, as a restart or a drift repair may. A
// change that replaces another one continues the same incident, so later commits still count as fixes.
func (r *Rollout) findWaitingDigest(p *plan) string {
	var waiting string
	if p.replaces != nil {
		waiting = p.replaces.WaitingDigest
	} else if desired := r.store.LastSync().Desired; desired != nil && p.next.Source != state.SourceGit {
		waiting = desired.Digest
	}
	confirmed := r.store.State().Confirmed
	isConfirmed := confirmed != nil && confirmed.Digest == waiting
	if isConfirmed || waiting == p.from.Digest || waiting == p.next.Digest {
		return ""
	}
	return waiting
}

// unownedFiles returns the adopted files that perch does not own. An owned file is also adopted if it was upgraded
// manually or a rollback keeps it.
func (r *Rollout) unownedFiles(p *plan) []string {
	owned := r.store.Ownership().Files
	return slices.DeleteFunc(slices.Clone(p.adopted), func(file string) bool { return slices.Contains(owned, file) })
}

// replaceChange ends an unfinished change in the state, and carries its data over to the change that replaces it.
func (r *Rollout) replaceChange(stored *state.State, replaced state.Transaction, t *ledger.Change) {
	t.ReplacesActiveChange = replaced.IsActive()
	// The baseline from before the replaced change still applies, unless the API server has failed with both of its revisions.
	hasOtherCause := replaced.IsLateRollback() && replaced.IsDegraded()
	if !hasOtherCause && (len(replaced.Baseline) > 0 || replaced.IsRollingBack()) {
		t.Baseline = replaced.Baseline
	}
	t.Inherited = replaced.Inherited
	hasFailed := replaced.IsRollingBack() && !replaced.Rollback.Blameless
	if hasFailed && !stored.Deferred.Has(replaced.To.Digest) {
		stored.Defer(newRejection(replaced))
	}
	t.ReplacedDigests = r.ledger.FilterLoadable(append(replaced.ReplacedDigests, replaced.To.Digest))
	old := &ledger.Change{Transaction: replaced}
	isRollbackAborted := t.Source == state.SourceOperator && replaced.IsRollingBack()
	if isRollbackAborted && r.ledger.LoadManifests(old) == nil && isToBlame(old, stored.Confirmed) {
		t.PendingBlocks = append(t.PendingBlocks, replaced.To.Digest)
	}
	stored.AddRecord(newRecord(old, lifecycle.Replaced))
}

func (r *Rollout) logChangeStart(p *plan) {
	if len(p.adopted) > 0 {
		ledger.WithOrigin(r.log, p.from.Origin).WithField("files", p.adopted).Info("adopted existing manifests")
	}
	log := ledger.WithOrigin(r.log, p.next.Origin)
	for _, objection := range p.overridden {
		log.WithFields(logrus.Fields{"rule": objection.Rule.Name, "guard": objection.Rule.Code(), "of": objection.Of}).Warn("overridden by the fleet file: " + objection.Reason)
	}
	for _, objection := range p.preexisting {
		log.WithFields(logrus.Fields{"rule": objection.Rule.Name, "guard": objection.Rule.Code(), "of": objection.Of}).Warn("ignoring a preexisting problem: " + objection.Reason)
	}
	if p.restart != nil {
		log.WithField("files", p.restart.files).Info("restarting Pods")
		return
	}
	if p.isReturn {
		log = log.WithField("return", true)
	}
	log.WithField("subject", p.next.Subject).Info("changing this node")
}

// confirmWithoutChange confirms a revision that needs no writes, such as a commit that does not affect this node, or a
// commit that matches the existing manifests.
func (r *Rollout) confirmWithoutChange(p *plan) error {
	next := p.next
	stored := r.store.State()
	ownership := newOwnership(next, p.adopted)
	confirmed := stored.Confirmed
	isFromGit := next.Source == state.SourceGit
	isSameDigest := confirmed != nil && confirmed.Digest == next.Digest
	isSameCommit := isSameDigest && confirmed.Commit == next.Commit
	if isSameCommit {
		isStateCurrent := reflect.DeepEqual(ownership, r.store.Ownership()) && !stored.Deferred.Has(next.Digest)
		if !isFromGit || isStateCurrent {
			return nil
		}
	}
	isDriftRepair := !isFromGit && !p.isHeldAtTarget(r.store)
	if isDriftRepair && len(p.adopted) == 0 { // The edit was undone manually in the meantime.
		return nil
	}
	// The volumes are missing if only the manifests were restored.
	if err := errors.Join(r.store.Stage(next), r.volumes.Write(next.Manifests)); err != nil {
		return err
	}
	found := r.unownedFiles(p)
	stored.Facts.MarkFound(found)
	if len(found) > 0 && isSameDigest {
		// For an unchanged digest, perch owns the files as soon as Confirm has made its first write. After a crash at that
		// point they would not be found again.
		if err := r.store.Save(stored); err != nil {
			return err
		}
	}
	if !isSameDigest { // The new revision includes Pods that were already in place.
		record := state.Record{
			Origin:  next.Origin,
			Kind:    state.KindUpdate,
			Started: state.Now(),
			Ended:   state.Now(),
			Outcome: lifecycle.Adopted,
			Causes:  next.Causes.Since(confirmed),
			Trigger: p.findTrigger(r.store),
		}
		if next.Source == state.SourceOperator {
			record.Kind = state.KindRollback
			stored.UndoUpdates(next.Digest, r.store.LastSync().Pods.Failing, state.Now())
		}
		if confirmed != nil && len(p.adopted) == 0 { // A rollback to the previous revision would remove adopted Pods.
			record.From = confirmed.Digest
		}
		stored.AddRecord(record)
	}
	stored.Confirmed = &next.Origin
	stored.Unblock(next.Digest) // Its backoff has expired, and other nodes wait until it has run on this node.
	if err := r.store.Confirm(stored, ownership); err != nil {
		return err
	}
	if !isSameCommit {
		ledger.WithOrigin(r.log, next.Origin).Info("the node already runs this commit; no change is needed")
	}
	return nil
}

// newOwnership returns the ownership that results from confirming a revision. perch owns all files of a revision from
// Git. For a stored revision, adopted files are excluded.
func newOwnership(revision state.Revision, adopted []string) state.Ownership {
	set := revision.Manifests
	if revision.Source != state.SourceGit {
		set = manifestset.WithoutFiles(set, adopted)
	}
	// Empty overrides must be nil, so that they equal the value that is read back from disk.
	return state.Ownership{Files: manifestset.Files(set), Overrides: guard.StoredOverrides(revision.Overrides, set)}
}
