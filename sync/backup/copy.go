package backup

import (
	"context"
	"crypto/md5" //nolint:gosec // S3 confirms an upload with this hash.
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/perch-gitops/perch/sync/backup/store"
)

// Copy encrypts the newest local backup, stores it in the given destinations, and prunes each one that has verified it. The
// copies run concurrently, so a destination that fails or hangs does not affect the others. It returns the paths and URLs
// of the copies.
func (m *Manager) Copy(ctx context.Context, destinations []Destination) ([]string, error) {
	locations := make([]string, len(destinations))
	errs := make([]error, len(destinations))
	var copies sync.WaitGroup
	for i, destination := range destinations {
		copies.Go(func() {
			t, err := m.startTransfer(ctx, destination, true)
			if err == nil {
				locations[i], err = t.run(ctx)
			}
			if err != nil {
				errs[i] = fmt.Errorf("copy to %s: %w", destination, err)
			}
		})
	}
	copies.Wait()
	return slices.DeleteFunc(locations, func(location string) bool { return location == "" }), errors.Join(errs...)
}

// startTransfer does the part of a copy that needs no access to the destination. The caller must run the transfer. If another
// copy to the destination is in progress, it either waits or returns errClaimed.
func (m *Manager) startTransfer(ctx context.Context, destination Destination, waits bool) (*transfer, error) {
	c, err := m.claim(ctx, destination, waits)
	if errors.Is(err, errClaimed) {
		return nil, err
	}
	if err != nil {
		return nil, m.update(ctx, func(o *operation) error { return o.recordFailure(ctx, destination.String(), err) })
	}
	t := &transfer{manager: m, config: m.config(), destination: destination, claim: c}
	err = m.update(ctx, func(o *operation) error {
		if err := c.begin(); err != nil {
			return o.recordFailure(ctx, destination.String(), err)
		}
		return t.prepare(ctx, o)
	})
	if err != nil {
		c.release()
		return nil, err
	}
	return t, nil
}

// update runs a local step of a copy under the lock of the backups.
func (m *Manager) update(ctx context.Context, step func(*operation) error) error {
	m.updateMutex.Lock()
	defer m.updateMutex.Unlock()
	o, err := m.lock(ctx)
	if err != nil {
		return err
	}
	defer o.end()
	return step(o)
}

// encryptToFile writes the ciphertext to a temporary file, because a store needs its size and hashes in advance. The
// file outlasts workDir without a name, so its space is freed as soon as it is closed or the process ends.
func (t *transfer) encryptToFile(ctx context.Context, workDir string) (store.Source, error) {
	m, stored := t.manager, t.stored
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
	if t.destination.S3 != nil {
		outputs = append(outputs, md5Hash)
	}
	source := store.Source{File: file}
	encrypter, err := t.config.encrypt(io.MultiWriter(outputs...))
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
