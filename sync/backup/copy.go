package backup

import (
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // S3 confirms an upload with this hash.
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/state"
)

// copyTimeout limits one copy, so that a slow destination does not keep the next backup waiting forever.
const copyTimeout = 2 * time.Hour

// Copy encrypts the newest local backup, stores it in the given destinations, and prunes each one that has verified it. A
// failure in one destination does not affect the others. It returns the names of the destinations that have the copy.
func (m *Manager) Copy(ctx context.Context, destinations []Destination) (copied []string, err error) {
	if len(destinations) == 0 {
		return nil, nil
	}
	o, err := m.begin(ctx, state.BackupStep{Destination: destinations[0].String()})
	if err != nil {
		return nil, err
	}
	defer o.end()
	if o.record.Local.Last == nil {
		return nil, errors.New("this node has no backup yet")
	}
	o.loadLedger(ctx)
	stored := *o.record.Local.Last
	source, encryptErr := m.encryptToFile(ctx, stored, o.workDir, slices.ContainsFunc(destinations, func(d Destination) bool { return d.S3 != nil }))
	if encryptErr == nil {
		defer source.File.Close() //nolint:errcheck // The file is temporary.
		stored.SizeBytes = source.SizeBytes
		stored.SHA256 = hex.EncodeToString(source.SHA256)
	}
	var errs []error
	for _, destination := range destinations {
		name := destination.String()
		err := encryptErr
		if err == nil {
			err = o.copyTo(ctx, destination, stored, source)
		}
		if last := o.record.Destinations[name].Last; last != nil && last.Name == stored.Name {
			copied = append(copied, name)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("copy to %s: %w", name, o.recordFailure(ctx, name, err)))
		}
	}
	return copied, errors.Join(errs...)
}

// encryptToFile writes the ciphertext to a temporary file, because a store needs its size and hashes in advance.
func (m *Manager) encryptToFile(ctx context.Context, stored state.StoredBackup, workDir string, needsMD5 bool) (store.Source, error) {
	if err := m.Space.Check(workDir, stored.SizeBytes); err != nil {
		return store.Source{}, err
	}
	plaintext, err := os.Open(filepath.Join(m.Dir(), stored.Name))
	if err != nil {
		return store.Source{}, err
	}
	defer plaintext.Close() //nolint:errcheck // The file is only read.
	file, err := os.OpenFile(filepath.Join(workDir, "encrypted"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return store.Source{}, err
	}
	md5Hash, sha256Hash := md5.New(), sha256.New() //nolint:gosec // See the import.
	outputs := []io.Writer{file, sha256Hash}
	if needsMD5 {
		outputs = append(outputs, md5Hash)
	}
	source := store.Source{File: file}
	encrypter, err := m.Config.encrypt(io.MultiWriter(outputs...))
	if err == nil {
		_, err = io.Copy(encrypter, store.NewContextReader(ctx, plaintext))
	}
	if err == nil {
		err = encrypter.Close()
	}
	if err == nil {
		source.SizeBytes, err = file.Seek(0, io.SeekCurrent)
	}
	if err != nil {
		return store.Source{}, errors.Join(err, file.Close())
	}
	source.MD5 = md5Hash.Sum(nil)
	source.SHA256 = sha256Hash.Sum(nil)
	return source, nil
}

func (o *operation) copyTo(ctx context.Context, destination Destination, stored state.StoredBackup, source store.Source) error {
	m := o.manager
	target := destination.open(m.Space)
	o.record.Running = &state.BackupStep{Destination: target.String()}
	o.save()
	ctx, cancel := context.WithTimeoutCause(ctx, copyTimeout, fmt.Errorf("not finished after %s", copyTimeout))
	defer cancel()
	name := target.String()
	result := o.record.Destinations[name]
	// A retry after a failure to prune must not add another version to a bucket.
	if result.Last == nil || result.Last.Name != stored.Name || result.IsOnNode {
		if err := o.put(ctx, target, stored, source); err != nil {
			return preferCause(ctx, err)
		}
		lastOffNode := result.LastOffNode()
		result = state.BackupTarget{Last: &stored, KeepsVersions: result.KeepsVersions}
		if result.IsOnNode = destination.S3 == nil && m.isOnNode(name); result.IsOnNode {
			result.OffNodeTime = lastOffNode
		}
		m.Log.WithFields(logrus.Fields{"file": stored.Name + archive.EncryptedExtension, "destination": name, "sha256": stored.SHA256}).Info("copied backup")
	}
	current, _ := archive.ParseName(stored.Name) // This process has chosen the name.
	retention := cmp.Or(destination.Retention, m.Config.Retention)
	pruned, err := o.prune(ctx, target, retention, current)
	if hasNoLimit := retention.maxCount() == 0 && retention.Age.Duration == 0; pruned.count > 0 || hasNoLimit {
		result.KeepsVersions = pruned.keepsVersions
	}
	result.Failure = nil
	o.setDestination(name, result)
	return err
}

// put stores a copy. The ledger lists it first, so that a copy is known as this machine's even after a crash.
func (o *operation) put(ctx context.Context, target store.Store, stored state.StoredBackup, source store.Source) error {
	place := o.ledger.Place(target.String())
	name := stored.Name + archive.EncryptedExtension
	_, isRetry := place.Files[stored.Name]
	if dir, isDirectory := target.(store.Directory); isDirectory && !isRetry && o.ledgerErr == nil {
		if _, err := os.Lstat(filepath.Join(dir.Path, name)); err == nil {
			return errors.New("another machine has written a backup of the same name; give each machine its own node name or directory")
		}
	}
	place.Add(stored.Name, stored.SizeBytes)
	_ = o.saveLedger() // A copy matters more than its pruning, which reports the error.
	if err := target.Put(ctx, name, source); err != nil {
		return err // The entry stays, because an upload may arrive although its response does not.
	}
	place.SetFailed(stored.Name, false)
	return nil
}

// isOnNode reports whether a directory shares a file system with the node's system or state, as the mount point of a share
// does while that is not mounted.
func (m *Manager) isOnNode(dir string) bool {
	return slices.ContainsFunc([]string{m.StateDir, "/", "/var"}, func(own string) bool { return headroom.IsSameFileSystem(dir, own) })
}

// forgetRemovedDestinations drops the results of the destinations that are no longer configured.
func (o *operation) forgetRemovedDestinations() {
	maps.DeleteFunc(o.record.Destinations, func(name string, _ state.BackupTarget) bool {
		return !slices.ContainsFunc(o.manager.Config.Destinations, func(d Destination) bool { return d.String() == name })
	})
}
