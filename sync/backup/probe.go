package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
)

// probeTimeout limits the test of the destinations. It leaves a store that hangs the time to be reported as such.
const probeTimeout = store.ResponseTimeout + 10*time.Second

// Probe tries the destinations of c that come from Git, unless this node takes no backups. Its error is one line that contains
// no credential and little of a store's text, so it may be published. See IsRefusal.
//
// A destination that has passed the previous call is not tried again with the same settings, because each test leaves a small
// file in a store that permits no deletion.
func (m *Manager) Probe(ctx context.Context, c Config) error {
	if m.isWorker() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, fmt.Errorf("the store has not responded within %s", probeTimeout))
	defer cancel()
	m.mutex.Lock()
	passedBefore := m.probed
	m.mutex.Unlock()
	passed := make([]string, len(c.Destinations))
	errs := make([]error, len(c.Destinations))
	var probes sync.WaitGroup
	for i, destination := range c.Destinations {
		if !destination.IsFromGit || destination.S3 == nil {
			continue
		}
		probes.Go(func() {
			fingerprint := Config{}.fingerprint(Destination{S3: destination.S3, IsFromGit: true})
			if !slices.Contains(passedBefore, fingerprint) {
				if err := destination.S3.Probe(ctx, m.nameProbe()); err != nil {
					errs[i] = fmt.Errorf("try the backup destination %s: %w", destination, preferCause(ctx, err))
					return
				}
			}
			passed[i] = fingerprint
		})
	}
	probes.Wait()
	m.mutex.Lock()
	m.probed = passed
	m.mutex.Unlock()
	if err := errors.Join(errs...); err != nil {
		return oneLineError{err}
	}
	return nil
}

// IsRefusal reports whether an error of Probe includes a failure that lasts until the settings or the store's permissions
// change, such as a wrong key, a missing bucket or an untrusted certificate. A store that is down or busy has not refused.
func IsRefusal(err error) bool { return errors.Is(err, store.ErrRefused) }

// nameProbe returns a name that is not that of a backup. It starts and ends like one, because a policy may demand that. It is
// new each time, because some stores need the permission to delete in order to overwrite.
func (m *Manager) nameProbe() string {
	return fmt.Sprintf("%s_write-test-%d%s", m.Node, time.Now().UnixNano(), archive.EncryptedExtension)
}

// isWorker reports whether the node is known to have neither an etcd member nor an API server.
func (m *Manager) isWorker() bool {
	_, _, err := m.FindMember()
	return errors.Is(err, etcd.ErrNoMember) && !errors.Is(err, etcd.ErrExternal)
}

// oneLineError separates the messages of errors.Join with semicolons.
type oneLineError struct{ error }

func (e oneLineError) Error() string { return strings.ReplaceAll(e.error.Error(), "\n", "; ") }
func (e oneLineError) Unwrap() error { return e.error }
