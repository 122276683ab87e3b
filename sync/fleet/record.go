package fleet

import (
	"cmp"
	"fmt"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

// record is the state that a Cluster persists on the node's disk.
type record struct {
	path string

	// MayHoldSlot is true if this node may hold a slot.
	MayHoldSlot bool `json:"turn"`
	// RunningCommit is the commit that the node was last reported to run.
	RunningCommit string `json:"runs"`
	// RunningSince is the time at which the node started running that commit.
	RunningSince time.Time `json:"since"`
	// FirstCommit is the earliest value of RunningCommit. It is empty until that changes.
	FirstCommit string `json:"first,omitempty"`

	// RolledBack lists the rollbacks on this node, newest first.
	RolledBack []rule.Rollback `json:"rolledBack,omitempty"`
	// Refused lists the commits that this node has refused, newest first.
	Refused []Refusal `json:"refused,omitempty"`
	// SettingsFailures lists the agent settings that have not worked on this node, newest first.
	SettingsFailures []SettingsFailure `json:"settingsFailures,omitempty"`
}

const recordFile = "turn.json"

// loadRecord reads the record from a state directory. An unreadable file is treated as empty, in which case the cluster
// is searched for slots that the node holds.
func loadRecord(dir string) record {
	path := filepath.Join(dir, recordFile)
	m := durable.ReadJSONOrZero[record](path)
	m.path = path
	return m
}

func (m record) save() error {
	if err := durable.WriteJSON(m.path, m); err != nil {
		return fmt.Errorf("save rollout slot state: %w", err)
	}
	return nil
}

// setMayHoldSlot durably records whether this node may hold a slot. It is called before acquiring a slot and after
// releasing it.
func (c *Cluster) setMayHoldSlot(mayHold bool) error {
	if c.record.MayHoldSlot == mayHold {
		return nil
	}
	next := c.record
	next.MayHoldSlot = mayHold
	if err := next.save(); err != nil {
		return err
	}
	c.record = next
	return nil
}

// trackRunningSince returns the time at which this node started running a commit, which is the time of the first call
// for that commit. The time is reset if the node has left the commit and returned to it, or has recovered from a regression.
func (c *Cluster) trackRunningSince(commit string, lastConfirmed state.Change, recoveredAt, now time.Time) time.Time {
	// A time in the future comes from a clock that was ahead, and is ignored.
	isNew := func(t time.Time) bool { return t.After(c.record.RunningSince) && !t.After(now) }
	confirmedAgain := lastConfirmed.Commit == commit && isNew(lastConfirmed.Ended)
	if c.record.RunningCommit == commit && !confirmedAgain && !isNew(recoveredAt) {
		return c.record.RunningSince
	}
	c.record.FirstCommit = cmp.Or(c.record.FirstCommit, c.record.RunningCommit)
	c.record.RunningCommit = commit
	c.record.RunningSince = state.Timestamp(now)
	if err := c.record.save(); err != nil {
		c.config.Log.WithError(err).Debug("failed to save the soak start time; the soak will start over if the agent restarts")
	}
	return c.record.RunningSince
}
