package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/state"
)

// copyTimeout limits one copy, so that a slow destination eventually gets a warning.
const copyTimeout = 2 * time.Hour

// transfer is the copy of one backup to one destination. It holds the lock of the backups only at its start and at its end,
// and never while it accesses the destination.
type transfer struct {
	manager *Manager
	// config is as it was at the start.
	config      Config
	destination Destination
	claim       *claim

	stored state.StoredBackup
	// source has no file if the destination has the copy already, and only needs to be pruned.
	source store.Source
	// isRetry is true if the ledger listed the copy before this transfer.
	isRetry bool
	policy  pruningPolicy
	// ledger and proven are as they were at the start. Pruning by them has the same result as if nothing had run since.
	ledger    state.BackupLedger
	ledgerErr error
	proven    []state.Drill

	// hasBegun is true once the destination may have received the file, and isStored once it has verified it.
	hasBegun, isStored bool
	// result is what the record will say about the destination.
	result state.BackupTarget
	pruned pruneResult
}

// prepare encrypts the newest backup. The ledger lists the copy first, so that it is known as this machine's even after a crash.
func (t *transfer) prepare(ctx context.Context, o *operation) (err error) {
	if o.record.Local.Last == nil {
		return errors.New("this node has no backup yet")
	}
	name := t.destination.String()
	o.loadLedger(ctx)
	t.stored = *o.record.Local.Last
	t.result = o.record.Destinations[name]
	t.proven = slices.Clone(o.record.Proven)
	retention := t.config.resolveRetention(t.destination)
	rememberRetention(&o.ledger, t.destination, retention)
	t.policy = newPruningPolicy(o.ledger, t.destination, retention)
	// A retry after a failure to prune must not add another version to a bucket.
	if isCopyOf(t.result.Last, t.stored) && !t.result.IsOnNode {
		t.stored = *t.result.Last
	} else {
		if t.source, err = t.encryptToFile(ctx, o.workDir); err != nil {
			return o.recordFailure(ctx, name, err)
		}
		t.stored.Name = o.nameCopy(t.config)
		t.stored.SizeBytes = t.source.SizeBytes
		t.stored.SHA256 = hex.EncodeToString(t.source.SHA256)
		place := o.ledger.Place(name)
		_, t.isRetry = place.Files[t.stored.Name]
		place.Add(t.stored.Name, t.stored.SizeBytes)
	}
	_ = o.saveLedger() //nolint:errcheck // A copy matters more than its pruning, which reports the error.
	t.ledger = o.ledger
	t.ledgerErr = o.ledgerErr
	return nil
}

// isCopyOf reports whether a copy, which may be nil, is one of a local backup.
func isCopyOf(copied *state.StoredBackup, local state.StoredBackup) bool {
	if copied == nil {
		return false
	}
	name, _ := archive.ParseName(copied.Name) // perch has chosen the name.
	return copied.Name == local.Name || name.Original().String() == local.Name
}

// run stores the copy, prunes the destination and records the result. It returns the location of the copy, if there is one.
func (t *transfer) run(ctx context.Context) (location string, err error) {
	defer t.claim.release()
	sendErr := t.send(ctx)
	err = t.manager.update(ctx, func(o *operation) error { return t.record(ctx, o, sendErr) })
	if t.isStored || t.source.File == nil {
		location = t.destination.String() + "/" + t.stored.Name + archive.EncryptedExtension
	}
	return location, err
}

func (t *transfer) send(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, copyTimeout, fmt.Errorf("not finished after %s", copyTimeout))
	defer cancel()
	m := t.manager
	target := t.destination.open(m.Space)
	if t.source.File != nil {
		if err := t.put(ctx, target); err != nil {
			return preferCause(ctx, err)
		}
	}
	current, _ := archive.ParseName(t.stored.Name) // perch has chosen the name.
	t.pruned, err = m.removeExpired(ctx, target, t.policy, current, t.ledger, t.proven)
	if len(t.pruned.removed) > 0 || t.policy.keepsEverything() {
		t.result.KeepsVersions = t.pruned.keepsVersions
	}
	return err
}

func (t *transfer) put(ctx context.Context, target store.Store) (err error) {
	defer t.source.File.Close() //nolint:errcheck // The file is temporary.
	m := t.manager
	name := t.stored.Name + archive.EncryptedExtension
	var isOnNode bool
	if t.destination.S3 == nil {
		if err := t.checkNameIsFree(ctx, filepath.Join(target.String(), name)); err != nil {
			return err
		}
	}
	t.hasBegun = true
	if err := target.Put(ctx, name, t.source); err != nil {
		return err
	}
	if t.destination.S3 == nil {
		isOnNode, err = store.WatchCall(ctx, target.String(), store.ResponseTimeout, func() (bool, error) { return m.isOnNode(target.String()), nil })
		if err != nil {
			return err
		}
	}
	t.isStored = true
	lastOffNode := t.result.LastOffNode()
	t.result = state.BackupTarget{Last: &t.stored, KeepsVersions: t.result.KeepsVersions, IsOnNode: isOnNode}
	if isOnNode {
		t.result.OffNodeTime = lastOffNode
	}
	t.ledger.Place(target.String()).SetFailed(t.stored.Name, false)
	m.Log.WithFields(logrus.Fields{"file": name, "destination": target.String(), "sha256": t.stored.SHA256}).Info("copied backup")
	return nil
}

// checkNameIsFree keeps a copy in a directory from replacing that of another machine.
func (t *transfer) checkNameIsFree(ctx context.Context, path string) error {
	if t.isRetry || t.ledgerErr != nil {
		return nil //nolint:nilerr // Without its ledger, the node cannot tell its own copy from that of another machine.
	}
	switch _, err := store.Stat(ctx, path); {
	case err == nil:
		return errors.New("another machine has written a backup of the same name; give each machine its own node name or directory")
	case errors.As(err, new(*fs.PathError)): // Put explains any error other than a missing file.
		return nil
	default:
		return err
	}
}

// record adds the outcome to the ledger and to the record, both of which may have changed since prepare.
func (t *transfer) record(ctx context.Context, o *operation, err error) error {
	name := t.destination.String()
	o.loadLedger(ctx)
	place := o.ledger.Place(name)
	if t.source.File != nil && !t.isStored {
		// Otherwise the entry stays, because an upload may arrive although its response does not.
		if !t.hasBegun && !t.isRetry {
			place.Remove(t.stored.Name)
		}
		if errors.Is(err, store.ErrCorrupt) {
			place.SetFailed(t.stored.Name, true)
		}
		_ = o.saveLedger() // The next pruning reports the error.
		return o.recordFailure(ctx, name, err)
	}
	if t.isStored {
		place.SetFailed(t.stored.Name, false)
	} else if o.record.Destinations[name].Last == nil { // A drill has found the copy damaged in the meantime.
		return o.recordPruning(name, t.pruned, err)
	}
	t.result.Failure = nil
	o.setDestination(name, t.result)
	if err := o.recordPruning(name, t.pruned, err); err != nil {
		return o.recordFailure(ctx, name, err)
	}
	return nil
}

// isOnNode reports whether a directory shares a file system with the node's system or state, as the mount point of a share
// does while that is not mounted.
func (m *Manager) isOnNode(dir string) bool {
	return slices.ContainsFunc([]string{m.StateDir, "/", "/var"}, func(own string) bool { return headroom.IsSameFileSystem(dir, own) })
}
