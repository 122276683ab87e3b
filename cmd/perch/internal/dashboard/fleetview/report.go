// Package fleetview reports where a fleet stands, and why each node waits, in the words of the node's own log. Pure.
//
// A Report is what `perch fleet status` prints and what the web page shows. It is derived from what the agents write into the cluster,
// by the functions with which they decide. So it cannot contradict them.
package fleetview

import (
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Report is a fleet at one time.
type Report struct {
	Time     time.Time       `json:"time"`
	Summary  string          `json:"summary"`             // what goes on, in a line
	Commit   string          `json:"commit,omitempty"`    // the newest target of a node; if two cannot be ordered, that of more nodes
	Nodes    int             `json:"nodes"`               // of all groups
	Running  int             `json:"running"`             // that run Commit
	Done     bool            `json:"done"`                // all of them do, no slot is held, and no node refuses what Git names now
	Paused   *rule.Mark      `json:"paused,omitempty"`    // all groups, by an operator
	Retry    *rule.Retry     `json:"retry,omitempty"`     // the last commit that an operator allowed again
	Groups   []Group         `json:"groups"`              // in the order of the rollout
	Blocked  []BlockedCommit `json:"condemned,omitempty"` // the newest first
	Problems []string        `json:"problems,omitempty"`  // what an operator should look at
}

// Group is a group of the rollout.
type Group struct {
	Name           string     `json:"name"`
	Index          int        `json:"index"`
	MaxUnavailable string     `json:"maxUnavailable"`     // as the fleet file has it
	Most           int        `json:"most"`               // the same, as a number of nodes
	Soak           string     `json:"soak,omitempty"`     // a duration
	SoakedAt       *time.Time `json:"soakedAt,omitempty"` // when its soak ends; only during one
	Paused         *rule.Mark `json:"paused,omitempty"`   // by an operator
	Pause          bool       `json:"pause,omitempty"`    // in the fleet file
	Running        int        `json:"running"`            // of its nodes run Report.Commit
	Done           bool       `json:"done"`               // all ready nodes run Report.Commit and have soaked; none holds a slot or refuses what Git names now
	Nodes          []Node     `json:"nodes"`              // by name
}

// The states of a node. Displays may colour them.
const (
	StateDone      = "done"      // it runs Report.Commit
	StateHoldsSlot = "turn"      // it holds a slot: it changes, or is unhealthy after a change
	StateWaits     = "waits"     // Why says for what
	StateBehind    = "behind"    // it has not fetched Report.Commit yet
	StateBlocked   = "condemned" // it has blocked Report.Commit
	StateRefused   = "refused"   // it cannot run what Git names now, whatever it runs; Message says why
	StateDegraded  = "degraded"
)

// Node is one node of a group.
type Node struct {
	Name         string            `json:"name"`
	State        string            `json:"state"`
	Ready        bool              `json:"ready"`
	Target       string            `json:"wanted,omitempty"`  // its target: the newest commit that it has fetched
	Running      string            `json:"running,omitempty"` // the commit that it is confirmed to run
	RunningSince time.Time         `json:"runningSince,omitzero"`
	Outcome      lifecycle.Outcome `json:"outcome,omitempty"`
	Since        time.Time         `json:"since,omitzero"`    // when Outcome last changed
	Message      string            `json:"message,omitempty"` // why, if it is not Confirmed
	Holds        *HeldSlot         `json:"turn,omitempty"`
	Waits        string            `json:"waits,omitempty"` // for what: turn, etcd, window, hold, …, or fix
	Why          string            `json:"why,omitempty"`   // it does not run Report.Commit
	Blocked      *rule.Block       `json:"condemned,omitempty"`
	APIServer    string            `json:"apiServer,omitempty"` // host:port that its agent uses
	History      []fleet.Change    `json:"history,omitempty"`   // the newest last
}

// HeldSlot is a rollout slot that a node holds.
type HeldSlot struct {
	Slot   string    `json:"slot"`
	Commit string    `json:"commit,omitempty"` // for which it was acquired
	Since  time.Time `json:"since,omitzero"`
}

// BlockedCommit is a commit that a node has blocked.
type BlockedCommit struct {
	Node string `json:"node"`
	rule.Block
	Retried bool `json:"retried,omitempty"` // an operator has allowed it again since
}
