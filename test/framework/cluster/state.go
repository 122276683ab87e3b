package cluster

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
)

func (m *Member) stateDir() string { return filepath.Join(m.Dir, "agent", "state") }

// Remembers is what state.json has of the change that is under way and the last one that is confirmed.
type Remembers struct {
	Confirmed *struct{ Commit, Digest string }
	InFlight  *struct {
		To   struct{ Commit string }
		Back *struct{ Reason, Degraded string }
	}
	Deferred []struct{ Reason string }
	Rejected []struct {
		Commit, Reason string
		Rehearsed      bool
	}
}

// Remembers reads state.json; of an agent that has written none it is empty.
func (m *Member) Remembers() (Remembers, error) {
	var r Remembers
	data, err := os.ReadFile(filepath.Join(m.stateDir(), "state.json"))
	if errors.Is(err, os.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal(data, &r)
}

// Runs reports whether the node's agent has confirmed a commit and changes nothing.
func (m *Member) Runs(commit string) bool {
	r, err := m.Remembers()
	return err == nil && r.InFlight == nil && r.Confirmed != nil && r.Confirmed.Commit == commit
}
