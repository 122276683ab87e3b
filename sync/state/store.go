package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

const (
	apiVersion = "perch/v1alpha1"
	stateKind  = "State"
	stateFile  = "state.json"
)

// ErrLocked means that another agent works on this node.
var ErrLocked = errors.New("another perch is at work on this node; have the agent sync by `perch sync --wait`")

// Store keeps the state of one node. Not safe for concurrent use, but for Accepted.
type Store struct {
	HoldFile string // that it exists holds the node; empty: there is none
	// Parse reads a manifest. It is render.Parse; the simulator replaces it with a cache.
	Parse func(file string, data []byte) (render.Manifest, error)
	// Limits is set only by the simulator.
	Limits Limits

	dir   string
	lock  *flock.Flock
	state State
	own   map[string]Own // by digest; of the confirmed revision it is always known
	last  *LastSync      // as this store has saved it; nil if it has saved none

	backedUp Tick // the clock of the facts that this store last backed up

	// These are true if the facts, or the Own of the confirmed revision, were missing on disk and had to be derived.
	factsDerived, ownDerived bool
}

// Open takes the node's lock and reads its state. It fails with ErrLocked while another process holds the lock, and
// refuses a state.json that it cannot read rather than forget what the node is doing.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(filepath.Join(dir, revisionsDir), 0o700); err != nil {
		return nil, fmt.Errorf("make state folder: %w", err)
	}
	if err := durable.SyncDir(filepath.Dir(dir)); err != nil {
		return nil, fmt.Errorf("make state folder: %w", err)
	}
	lock := flock.New(filepath.Join(dir, "lock"))
	switch locked, err := lock.TryLock(); {
	case err != nil:
		return nil, fmt.Errorf("lock state folder %s: %w", dir, err)
	case !locked:
		return nil, fmt.Errorf("lock state folder %s: %w", dir, ErrLocked)
	}
	store, err := View(dir)
	if err != nil {
		return nil, errors.Join(err, lock.Unlock())
	}
	sweep(dir)
	if store.ownDerived {
		store.saveOwn(store.own) //nolint:errcheck // the disk may be full; the next start derives the same
	}
	if store.factsDerived {
		store.write(store.state) //nolint:errcheck // likewise
	}
	store.backUpFacts()
	store.lock = lock
	return store, nil
}

// sweep removes what a killed process left half written. A disk that is read-only keeps it, where it harms nobody, and must not keep the agent from starting.
func sweep(dir string) {
	durable.Sweep(dir, stateFile, acceptedFile, ownFile) //nolint:errcheck // see above
	for _, folder := range []string{revisionsDir, volumesDir} {
		left, _ := filepath.Glob(filepath.Join(dir, folder, ".*"))
		for _, path := range left {
			os.RemoveAll(path) //nolint:errcheck // likewise
		}
	}
}

// Close gives the lock back.
func (s *Store) Close() error { return s.lock.Unlock() }

// State returns what the node remembers. The caller changes its copy and saves it.
func (s *Store) State() State {
	state := s.state
	state.Rejected, state.Deferred = slices.Clone(s.state.Rejected), slices.Clone(s.state.Deferred)
	state.Records = slices.Clone(s.state.Records)
	if change := s.state.InProgress; change != nil {
		state.InProgress = new(change.Clone())
	}
	return state
}

// Save makes the state durable. After an error the store holds what the next agent would read: the old state, if that can be written back.
func (s *Store) Save(state State) error {
	err := s.write(state)
	if err != nil && s.write(s.state) != nil { // the rename may have succeeded, and only the fsync failed
		if now, err := Read(s.dir); err == nil {
			s.state = now
		}
	}
	return err
}

func (s *Store) write(state State) error {
	state.APIVersion, state.Kind = apiVersion, stateKind
	s.Limits.trim(&state)
	if err := durable.WriteJSON(filepath.Join(s.dir, stateFile), state); err != nil {
		return fmt.Errorf("save state: %w", err)
	}
	s.state = state
	s.backUpFacts()
	return nil
}

func readJSON(path string, into any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// Read returns the state of a node without taking its lock. A node without a state file has the empty state.
func Read(dir string) (State, error) {
	state, err := readStateFile(dir)
	if err == nil && state.lacksFacts() {
		state.Facts = migrateFacts(dir, state)
	}
	return state, err
}

// lacksFacts reports whether an older perch has written the state.
func (s State) lacksFacts() bool {
	hasPast := len(s.Records) > 0 || s.Confirmed != nil || s.InProgress != nil
	return hasPast && s.Facts.Clock == 0
}

func readStateFile(dir string) (State, error) {
	path := filepath.Join(dir, stateFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return State{}, nil
	}
	if err != nil {
		return State{}, fmt.Errorf("read state: %w", err)
	}
	var state State
	if err := json.Unmarshal(data, &state); err != nil {
		return State{}, damaged(path, err)
	}
	if state.APIVersion != apiVersion || state.Kind != stateKind {
		return State{}, damaged(path, fmt.Errorf("it is %q %q, this perch reads %q %q", state.APIVersion, state.Kind, apiVersion, stateKind))
	}
	state.deriveKinds()
	return state, nil
}

func damaged(path string, err error) error {
	return fmt.Errorf("read state %s: %w; nothing was changed on this node; "+
		"move the file away and start again: perch then takes the manifests that are in place for good ones, so look at them first", path, err)
}

// View opens a read-only store without taking the lock, while an agent may be at work.
func View(dir string) (*Store, error) {
	state, err := readStateFile(dir)
	if err != nil {
		return nil, err
	}
	store := &Store{dir: dir, Parse: render.Parse, state: state, factsDerived: state.lacksFacts()}
	if store.factsDerived {
		store.state.Facts = migrateFacts(dir, state)
	}
	if store.ownDerived, err = store.readOwn(); err != nil {
		return nil, err
	}
	return store, nil
}
