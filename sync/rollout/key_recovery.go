package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file puts an encryption key back that a rollback or a fix has dropped, although stored objects need it. etcd is
// asked briefly before the write, again while the node is unhealthy, and once more before the change ends. Only the
// last answer clears a key, because the API server that has it can write until it has stopped.

const (
	// etcdSilenceTimeout is how long a healthy node keeps its change open while etcd does not answer the agent. A degraded
	// node keeps asking.
	etcdSilenceTimeout = 2 * time.Minute
	// lastInquiryTimeout limits the search of a large etcd at the end of a change.
	lastInquiryTimeout = 15 * time.Minute
)

// recordEncryptionChange is called before each write of a change. The manifest directory cannot tell later whether the new
// API server has run, because an operator may have put the old manifest back.
func (k *encryptionKeeper) recordEncryptionChange(t *ledger.Change, change manifestdir.Change) error {
	server := manifestset.FindAPIServer(t.ToManifests)
	if server == nil || server.File != change.File {
		return nil
	}
	var oldConfig string
	if old := manifestset.FindAPIServer(t.FromManifests); old != nil {
		oldConfig = manifestset.LocateEncryptionConfig(old)
	}
	if manifestset.LocateEncryptionConfig(server) == oldConfig {
		return nil
	}
	t.HasChangedEncryption = true
	return k.ledger.SaveChange(t)
}

// loadInquiry returns the inquiry for the direction in which a change is going. It continues an earlier one.
func (k *encryptionKeeper) loadInquiry(t *ledger.Change) *keyInquiry {
	set := t.Target()
	if t.IsRollingBack() {
		set = t.FromManifests
	}
	remaining := manifestset.FindAPIServer(set)
	next := manifestset.FindAPIServer(t.ToManifests)
	isOverridden := t.MayDropKeys && !manifestset.ChangesEncryption(remaining, next)
	if remaining == nil || isOverridden {
		return &keyInquiry{}
	}
	scan, _ := k.dir.Scan() // After an error, any API server may have run.
	var servers []droppedServer
	isOnlyInterrupted := t.HasInterruptedServer && !t.HasChangedEncryption && len(t.ReplacedDigests) == 0
	if !isOnlyInterrupted { // An interruption raises the attempt of the same server.
		servers = k.listDroppedServers(t.Transaction, *remaining, scan.Pods())
	}
	subject := fmt.Sprint(t.Started.Unix(), t.Attempt, t.To.Digest, remaining.Digest, len(servers))
	if k.inquiry == nil || k.inquiry.subject != subject {
		k.inquiry = k.newInquiry(servers, *remaining, manifestset.Union(set, scan.Pods()))
		k.inquiry.subject = subject
	}
	return k.inquiry
}

// pinNeededKey makes a rollback keep a configuration that stored objects need, and reports whether it does. It is called
// before every write, but delays only the one that stops the API server.
func (k *encryptionKeeper) pinNeededKey(ctx context.Context, t *ledger.Change, change manifestdir.Change) bool {
	inquiry := k.loadInquiry(t)
	if isAPIServerStop(change) {
		inquiry.advance(ctx)
	}
	need := inquiry.findNeededKey()
	if need == nil || k.checkCanKeep(t, need) != nil {
		return false
	}
	k.keepNeededKey(t, need)
	return true
}

// watchNeededKeys returns the function with which a health check asks etcd while the node is unhealthy. An API server does
// not become ready with a Secret that it cannot read, so the outage would otherwise last until the deadline.
func (k *encryptionKeeper) watchNeededKeys(t *ledger.Change) func(context.Context) error {
	inquiry := k.loadInquiry(t)
	return func(ctx context.Context) error {
		inquiry.advanceIfDue(ctx)
		if need := inquiry.findNeededKey(); need != nil {
			return need
		}
		return nil
	}
}

// checkDroppedKeys asks etcd after an installation. It returns a *neededKeyError if stored objects need a key that the
// installation has dropped, and otherwise the installation's own error.
func (k *encryptionKeeper) checkDroppedKeys(ctx context.Context, t *ledger.Change, installErr error) error {
	if ctx.Err() != nil || errors.Is(installErr, ledger.ErrPodPinned) {
		return installErr
	}
	inquiry := k.loadInquiry(t)
	switch {
	case len(inquiry.servers) == 0:
		return installErr
	case installErr == nil:
		k.finishInquiry(ctx, inquiry)
	default:
		inquiry.advanceIfDue(ctx)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if need := inquiry.findNeededKey(); need != nil {
		inquiry.restart() // If the key cannot be put back now, an operator may rewrite or delete the objects.
		return need
	}
	if installErr == nil {
		k.reportInquiry(t, inquiry)
	} else if t.IsRollingBack() {
		t.Rollback.UnclearedKeys = lists.Map(inquiry.servers, droppedServer.describeLocation)
	}
	return installErr
}

// finishInquiry reads etcd from the beginning, now that the node is healthy and the dropped API servers have stopped.
func (k *encryptionKeeper) finishInquiry(ctx context.Context, inquiry *keyInquiry) {
	k.waiter.ReportProgress("searching etcd for objects that need a dropped encryption key")
	started := time.Now()
	inquiry.restart()
	inquiry.advancedAt = started
	for ctx.Err() == nil {
		k.waiter.RunBlocking(ctx, func() { inquiry.advance(ctx) })
		hasTimedOut := time.Since(inquiry.advancedAt) >= etcdSilenceTimeout || time.Since(started) >= lastInquiryTimeout
		if inquiry.isFinished || inquiry.findNeededKey() != nil || inquiry.isDisconnected() || hasTimedOut {
			return
		}
		k.waiter.Sleep(ctx, time.Until(inquiry.dueAt))
	}
}

// recoverNeededKey is called with the result of each pass of a rollback. It returns ErrPodPinned if it has put a key
// back.
func (k *encryptionKeeper) recoverNeededKey(ctx context.Context, t *ledger.Change, installErr error) error {
	err := k.checkDroppedKeys(ctx, t, installErr)
	need, isNeeded := errors.AsType[*neededKeyError](err)
	if !isNeeded {
		return err
	}
	if err := k.checkCanKeep(t, need); err != nil {
		return err
	}
	k.keepNeededKey(t, need)
	return ledger.ErrPodPinned
}

// findKeyToKeep returns the key whose loss has failed a fix or a revert, if a rollback can put it back. That also applies to
// a revert, which otherwise has nothing to roll back to.
func (k *encryptionKeeper) findKeyToKeep(t *ledger.Change, installErr error) *neededKeyError {
	need, isNeeded := errors.AsType[*neededKeyError](installErr)
	if !isNeeded {
		return nil
	}
	isMissingInRollback := manifestset.ChangesEncryption(manifestset.FindAPIServer(t.FromManifests), &need.server.manifest)
	if isMissingInRollback && k.checkCanKeep(t, need) == nil {
		return need
	}
	return nil
}

// checkCanKeep returns an error if a rollback must not change to the configuration that has a needed key.
func (k *encryptionKeeper) checkCanKeep(t *ledger.Change, need *neededKeyError) error {
	if slices.Contains(t.NeededKeys, need.objects) { // The rollback would alternate between two configurations forever.
		return fmt.Errorf("%v, but the installed configuration has another key that may be in use; "+
			"push a fix that has the keys of both", need)
	}
	if t.IsActive() { // A hold stops no rollback that is under way.
		return nil
	}
	set, _ := k.ledger.LoadRevision(need.server.revision.Digest) // listDroppedServers has loaded it.
	server := need.server.manifest
	plugins := findPossiblePlugins(set, server, k.findKMSSockets(server, server))
	for _, manifest := range append(plugins, server) {
		if err := checkPostponedHolds(k.store.Holds(), t.Transaction, manifestdir.Change{New: &manifest}); err != nil {
			return fmt.Errorf("%v; perch has not put the key back, because %w", need, err)
		}
	}
	return nil
}

// keepNeededKey adds the configuration that has a needed key to the target of a rollback.
func (k *encryptionKeeper) keepNeededKey(t *ledger.Change, need *neededKeyError) {
	t.NeededKeys = append(slices.Clone(t.NeededKeys), need.objects)
	t.Rollback.KeepsNeededKey = true
	t.Rollback.UnclearedKeys = slices.DeleteFunc(slices.Clone(t.Rollback.UnclearedKeys), func(location string) bool {
		return location == need.server.describeLocation()
	})
	set, _ := k.ledger.LoadRevision(need.server.revision.Digest) // listDroppedServers has loaded it.
	scan, _ := k.dir.Scan()                                      // After an error, no manifest can be written either.
	installed := scan.Pods()
	if !manifestset.Contains(installed, need.server.manifest) { // The rollback may also have removed the new KMS plugins.
		installed = manifestset.Union(installed, manifestset.WithoutFilesOf(set, t.FromManifests))
	}
	k.keepEncryption(t, set, installed, "etcd has "+need.objects)
}

// reportInquiry makes the record of a change that is about to end name the keys that etcd has not cleared.
func (k *encryptionKeeper) reportInquiry(t *ledger.Change, inquiry *keyInquiry) {
	var locations []string
	for _, server := range inquiry.servers {
		// A fix that has all keys of the failed change drops nothing.
		keepsAllKeys := server.search == nil && !t.IsRollingBack()
		if !inquiry.isCleared(server) && !keepsAllKeys {
			locations = append(locations, server.describeLocation())
		}
	}
	var searchError string
	if inquiry.err != nil {
		searchError = inquiry.err.Error()
	}
	if t.IsRollingBack() {
		t.Rollback.UnclearedKeys = locations
		t.Rollback.KeySearchError = searchError
	}
	if t.Caveat = state.DescribeUnclearedKeys(locations, searchError); t.Caveat != "" {
		ledger.WithOrigin(k.log, t.To).Warn(t.Caveat)
	}
}
