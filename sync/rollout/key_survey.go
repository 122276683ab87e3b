package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/keysurvey"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file keeps a commit from dropping an encryption key before etcd is known to have no object that needs it.

const (
	// surveyStepDuration is how long one sync reads etcd. The next one continues, unless there is a newer commit.
	surveyStepDuration = 20 * time.Second
	// surveyRetryInterval is the delay after etcd has failed to respond.
	surveyRetryInterval = 30 * time.Second
	// surveyLifetime is how long an idle or finished survey stays valid. A restore may bring back objects with an old key.
	surveyLifetime = 10 * time.Minute
)

// keySurvey holds the searches for one change.
type keySurvey struct {
	// subject identifies the API servers before and after the change.
	subject  string
	searches []*keysurvey.Search
	// advancedAt is when the last object was read.
	advancedAt time.Time
}

// surveyKeys delays a commit that drops an encryption key until all of etcd has been read, and blocks it if an object needs the key.
func (pf *preflight) surveyKeys(ctx context.Context, p *plan) error {
	next := p.findWrittenAPIServer()
	if next == nil || p.isTargetConfirmed || isSurveyOverridden(p.next) {
		return nil
	}
	survey := pf.startSurvey(p, *next)
	stepCtx, cancel := context.WithTimeout(ctx, surveyStepDuration)
	defer cancel()
	for _, search := range survey.searches {
		pf.waiter.ReportProgress("searching etcd for objects that need a dropped encryption key")
		advancedBefore := survey.advancedAt
		var err error
		pf.waiter.RunBlocking(ctx, func() { err = search.Continue(stepCtx, pf.storage, func() { survey.advancedAt = time.Now() }) })
		if found := search.Check(); found != nil { // An unfinished survey suffices to find an object.
			pf.survey = keySurvey{}
			return pf.blockDroppedKey(p, *next, found)
		}
		if err != nil {
			return newSurveyWaitError(p, err, survey.advancedAt != advancedBefore)
		}
		p.keySearch = search
	}
	return nil
}

// findWrittenAPIServer returns the API server that a plan writes, or nil.
func (p *plan) findWrittenAPIServer() *render.Manifest {
	return manifestset.FindAPIServer(manifestset.SelectFiles(p.set, manifestset.Files(p.writtenManifests())))
}

// checkKeysOfReplacedChange refuses a fix, a revert or an operator's rollback that lacks a key with which the API server of
// the replaced change has written. The replaced change then continues, and its rollback keeps that key.
func (pf *preflight) checkKeysOfReplacedChange(ctx context.Context, p *plan) error {
	next := p.findWrittenAPIServer()
	if next == nil || mayDropKeys(p.next) {
		return nil
	}
	var reason string
	if need := pf.encryption.askEtcdBriefly(ctx, p, *next); need != nil {
		reason = need.Error()
	} else if p.kind == state.KindRevert && pf.dropsServedKey(p, *next) { // Unlike a fix, a revert has no survey.
		reason = "the API server has been ready with a new key, and may have written objects with it"
	} else {
		return nil
	}
	rule := guard.EncryptionKeyOfFix
	if p.next.Source != state.SourceGit {
		rule = guard.EncryptionKeyOfRollback
	}
	reason += "; this revision lacks that key, so push a fix that keeps it"
	return newRefusalError(lifecycle.CheckGuard, p.newGuardError([]guard.Objection{rule.Object(reason)}))
}

// dropsServedKey reports whether an API server lacks a key with which that of the replaced change has been ready
// to write.
func (pf *preflight) dropsServedKey(p *plan, next render.Manifest) bool {
	served := manifestset.FindAPIServer(pf.ledger.FindServedAPIServer(*p.replaces))
	if served == nil {
		return false
	}
	servedKeys, nextKeys := pf.volumeDir.ReadKeyring(*served), pf.volumeDir.ReadKeyring(next)
	if len(p.replaces.ReplacedDigests) > 0 { // An earlier API server of this change may have written with any of these keys.
		return servedKeys.LosesKeyTo(nextKeys)
	}
	return servedKeys.LosesWriteKeyTo(nextKeys)
}

// mayDropKeys reports whether an override lets a revision lack keys that stored objects need.
func mayDropKeys(next state.Revision) bool {
	if next.Source == state.SourceGit {
		return isSurveyOverridden(next)
	}
	return guard.HasOverride(next.Overrides, guard.EncryptionKeyOfRollback.Override())
}

func isSurveyOverridden(next state.Revision) bool {
	return slices.Contains(listOverriddenChecks(next), rehearsal.CheckStoredObjects) ||
		guard.HasOverride(next.Overrides, guard.Rehearsal.OverrideFor(next.ContentID))
}

// startSurvey returns the survey that an earlier sync started for the same change, or a new one.
func (pf *preflight) startSurvey(p *plan, next render.Manifest) *keySurvey {
	writers := pf.listWritingAPIServers(p)
	subject := next.Digest
	for _, writer := range writers {
		subject += " " + writer.Digest
	}
	if pf.survey.subject == subject && len(pf.survey.searches) > 0 && time.Since(pf.survey.advancedAt) < surveyLifetime {
		return &pf.survey
	}
	pf.survey = keySurvey{subject: subject, advancedAt: time.Now()}
	for _, writer := range writers {
		if search := keysurvey.New(pf.volumeDir, p.inPlace, writer, next); search != nil {
			pf.survey.searches = append(pf.survey.searches, search)
		}
	}
	return &pf.survey
}

// listWritingAPIServers returns the API servers of this node with whose keys objects may have been stored. The installed one
// comes last.
func (pf *preflight) listWritingAPIServers(p *plan) (writers render.Manifests) {
	candidates := []*render.Manifest{p.encryptingAPIServer}
	if p.replaces != nil { // The API server of a failed change counts only if it has served.
		candidates = []*render.Manifest{manifestset.FindAPIServer(p.from.Manifests), manifestset.FindAPIServer(pf.ledger.FindServedAPIServer(*p.replaces))}
	} else if installed := manifestset.FindAPIServer(p.inPlace); installed != nil && manifestset.LocateEncryptionConfig(installed) != "" {
		candidates = append(candidates, installed)
	}
	for _, server := range candidates {
		if server != nil && !slices.ContainsFunc(writers, func(m render.Manifest) bool { return !manifestset.ChangesEncryption(&m, server) }) {
			writers = append(writers, *server)
		}
	}
	return writers
}

// blockDroppedKey blocks a revision like a failed rehearsal, so that the other nodes need not read etcd too.
func (pf *preflight) blockDroppedKey(p *plan, server render.Manifest, found error) error {
	message := fmt.Sprintf("%v; %s", found, keysurvey.Advice)
	failure := rehearsal.Result{
		Result: temppod.Result{Pod: server.String(), Verdict: temppod.Failed, Message: "check " + rehearsal.CheckStoredObjects + " failed: " + message},
		Checks: []rehearsal.CheckResult{{Name: rehearsal.CheckStoredObjects, Verdict: temppod.Failed, Message: message}},
	}
	return pf.rehearsals.blockAfterRehearsal(p, failure, state.Now())
}

func newSurveyWaitError(p *plan, cause error, hasAdvanced bool) error {
	wait := state.Wait{Check: lifecycle.CheckKeys, RetryAt: time.Now()}
	wait.Reason = fmt.Sprintf("commit %s is waiting because it drops an encryption key, and perch is still searching etcd for objects that need it", p.next.ShortCommit())
	if hasAdvanced {
		return &PreflightError{Wait: wait}
	}
	override := guard.RehearsalCheck.OverrideFor(p.next.ContentID, rehearsal.CheckStoredObjects)
	wait.Reason = fmt.Sprintf("commit %s is waiting because it drops an encryption key, and perch cannot search etcd for objects that need it: %v\n%s",
		p.next.ShortCommit(), cause, formatOverrideAdvice("if you are sure that all objects have been rewritten", override))
	wait.RetryAt = time.Now().Add(surveyRetryInterval)
	if errors.Is(cause, keysurvey.ErrDisconnected) {
		wait.RetryAt = time.Time{}
	}
	return &PreflightError{Wait: wait}
}

// KeepKeys returns the revision to which an operator's rollback may go. If the requested one lacks an encryption key of the
// node's API server, that is a new revision with the present encryption configuration. A rollback must work without etcd, so it
// asks only about the keys of an API server that has never been ready. A revision without any configuration is left to the
// preflight checks.
func (r *Rollout) KeepKeys(ctx context.Context, requested state.Revision) (state.Revision, error) {
	old := manifestset.FindAPIServer(requested.Manifests)
	if old == nil || manifestset.LocateEncryptionConfig(old) == "" || guard.HasOverride(requested.Overrides, guard.EncryptionKeyOfRollback.Override()) {
		return requested, nil
	}
	p := r.planner.planChange(requested, Standalone())
	if p.err != nil || manifestset.Contains(p.from.Manifests, *old) { // Apply reports the error.
		return requested, nil
	}
	keys := r.preflight.volumeDir.ReadKeyring(r.store.WithVolumes(render.Manifests{*old})[0])
	writers := r.preflight.listWritingAPIServers(p)
	if need := r.preflight.encryption.askEtcdBriefly(ctx, p, *old); need != nil {
		writers = append(writers, need.server.manifest)
	}
	for _, server := range slices.Backward(writers) {
		if !r.preflight.volumeDir.ReadKeyring(server).LosesKeyTo(keys) {
			continue
		}
		merged, plugins := r.installer.encryption.separateEncryption(*old, server, p.inPlace)
		subject := requested.Subject + " (with the newer encryption keys)"
		kept, err := r.ledger.StageMergedRevision(requested.Origin, requested.Manifests, append(plugins, merged), subject)
		kept.Source = requested.Source
		kept.Overrides = requested.Overrides
		return kept, err
	}
	return requested, nil
}
