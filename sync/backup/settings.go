package backup

import (
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
)

// target is a destination with one set of settings. A change of those replaces the target.
type target struct {
	Destination
	// fingerprint covers the settings and the credentials.
	fingerprint string
	// lifetime ends when the target is replaced or removed, and so does its copy.
	lifetime context.Context
	end      context.CancelFunc
	// isNew is true from a change of the settings until the first attempt with them.
	isNew atomic.Bool
}

// SetCopies replaces the recipients and the destinations with those of c, unless a backup is being taken, and reports whether
// it has. It never waits. A copy whose settings have changed is canceled, and one that has failed is repeated at once.
func (s *Scheduler) SetCopies(c Config) (isApplied bool) {
	if s.Manager.isTakingBackup() {
		return false
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.initTargets()
	next := s.Manager.config()
	next.Recipients = slices.Clone(c.Recipients)
	next.Destinations = slices.Clone(c.Destinations)
	previous := s.targets
	s.targets = nil
	for _, destination := range next.Destinations {
		fingerprint := next.fingerprint(destination)
		if i := slices.IndexFunc(previous, func(t *target) bool { return t.fingerprint == fingerprint }); i >= 0 {
			s.targets = append(s.targets, previous[i])
			continue
		}
		t := newTarget(destination, fingerprint)
		t.isNew.Store(true)
		s.targets = append(s.targets, t)
	}
	for _, t := range previous {
		if !slices.Contains(s.targets, t) {
			t.end()
		}
	}
	s.Manager.liveConfig.Store(&next)
	if !slices.Equal(previous, s.targets) {
		wait.Wake(s.changes)
	}
	return true
}

func newTarget(destination Destination, fingerprint string) *target {
	t := &target{Destination: destination, fingerprint: fingerprint}
	t.lifetime, t.end = context.WithCancel(context.Background())
	return t
}

// initTargets derives the first targets from the configuration. The caller must hold the mutex.
func (s *Scheduler) initTargets() {
	if s.changes != nil {
		return
	}
	s.changes = make(chan struct{}, 1)
	c := s.Manager.config()
	for _, destination := range c.Destinations {
		s.targets = append(s.targets, newTarget(destination, c.fingerprint(destination)))
	}
}

// listTargets returns the current targets, and the channel that receives a value when they change.
func (s *Scheduler) listTargets() ([]*target, chan struct{}) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.initTargets()
	return slices.Clone(s.targets), s.changes
}

// fingerprint returns a hash of everything that a copy to a destination depends on. It reads only the credentials from Git,
// because other files may be on a share that hangs.
func (c Config) fingerprint(d Destination) string {
	parts := []any{d, d.IsFromGit, c.hashRecipients()}
	if d.IsFromGit && d.S3 != nil {
		for _, name := range []string{d.S3.AccessKeyIDFile, d.S3.SecretAccessKeyFile, d.S3.CAFile} {
			data, _ := secretfile.ReadPublic(name) //nolint:errcheck // The copy reports a file that cannot be read.
			parts = append(parts, data)
		}
	}
	data, _ := json.Marshal(parts) //nolint:errcheck,errchkjson // These types always have an encoding.
	return hashBytes(data)
}

// config returns the configuration with the latest recipients and destinations.
func (m *Manager) config() Config {
	if c := m.liveConfig.Load(); c != nil {
		return *c
	}
	return m.Config
}

// isTakingBackup reports whether this process or another one is taking a backup. A copy or a drill does not count.
func (m *Manager) isTakingBackup() bool {
	if step := m.readRecord().Running; step == nil || *step != (state.BackupStep{}) {
		return false
	}
	// A process that was killed has left its step in the record.
	lock := flock.New(filepath.Join(m.Dir(), lockFile))
	defer lock.Close() //nolint:errcheck // Nothing was written.
	isFree, err := lock.TryLock()
	return err == nil && !isFree
}

// Record is like Manager.Record, but omits a removed destination at once. The stored record keeps that until a drill has ended.
func (s *Scheduler) Record() *state.Backups {
	record := s.Manager.Record()
	if record != nil {
		s.Manager.config().dropRemovedDestinations(record)
	}
	return record
}

// dropRemovedDestinations drops the results of the destinations that are no longer configured.
func (c Config) dropRemovedDestinations(record *state.Backups) {
	maps.DeleteFunc(record.Destinations, func(name string, _ state.BackupTarget) bool {
		return !slices.ContainsFunc(c.Destinations, func(d Destination) bool { return d.String() == name })
	})
}
