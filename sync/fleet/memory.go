package fleet

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

// memory is what a Cluster keeps on the node's disk.
type memory struct {
	path string

	MayHoldSlot bool      `json:"turn"`  // this node may hold a slot
	Runs        string    `json:"runs"`  // the commit that it was last said to run
	Since       time.Time `json:"since"` // since when

	RolledBack []rule.RolledBack `json:"rolledBack,omitempty"` // on this node, the newest first
}

const memoryFile = "turn.json"

// readMemory treats an unreadable file as empty. The cluster is then searched for slots that the node holds.
func readMemory(dir string) memory {
	m := memory{path: filepath.Join(dir, memoryFile)}
	data, err := os.ReadFile(m.path)
	if err != nil || json.Unmarshal(data, &m) != nil {
		return memory{path: m.path}
	}
	return m
}

func (m memory) save() error {
	if err := durable.WriteJSON(m.path, m); err != nil {
		return fmt.Errorf("remember this node's rollout slot: %w", err)
	}
	return nil
}

// remember records durably whether this node may hold a slot: before it takes one, and after it has released it.
func (t *Cluster) remember(holds bool) error {
	if t.memory.MayHoldSlot == holds {
		return nil
	}
	next := t.memory
	next.MayHoldSlot = holds
	if err := next.save(); err != nil {
		return err
	}
	t.memory = next
	return nil
}

// runsSince returns since when this node runs a commit, counted from the first call for it. If the node has left the commit and changed to it again,
// the count begins anew.
func (t *Cluster) runsSince(commit string, lastConfirmed state.Change, now time.Time) time.Time {
	// A time in the future is from a clock that was ahead.
	confirmedAgain := lastConfirmed.Commit == commit && lastConfirmed.Ended.After(t.memory.Since) && !lastConfirmed.Ended.After(now)
	if t.memory.Runs == commit && !confirmedAgain {
		return t.memory.Since
	}
	t.memory.Runs, t.memory.Since = commit, now.UTC().Truncate(time.Second)
	if err := t.memory.save(); err != nil {
		t.config.Log.WithError(err).Debug("after a restart this node will soak anew")
	}
	return t.memory.Since
}
