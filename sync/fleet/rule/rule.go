// Package rule says which node of a fleet may change now, from what was read of it. Pure.
//
// Decide is the rule, for the node's own agent and for those who look at the fleet. It asks, in this order: is anything paused, has a node blocked the commit,
// are the groups that come first done with it, and is there a place for one more in the node's own group.
//
// One invariant limits how many nodes change at once: a changing node holds one of its group's rollout slots. Slots are numbered, a node acquires only
// one below the group's maxUnavailable, and it does so by compare-and-swap. Everything else, such as the order, only decides which node is next and how
// soon, and may be wrong for a moment without harm.
package rule

import (
	"fmt"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Want is what a node asks for.
type Want struct {
	Node   string // its name
	Commit string
	Digest string // of the node's manifests in this commit; needed only with Repairs
	Place  nodeselect.Place
	Etcd   bool      // the commit changes the node's member of etcd
	Again  bool      // the commit was rolled back on this node before, and may be tried there again
	Since  time.Time // when it asked for the first time; zero: long ago, or not known

	// Repairs is set if the commit replaces a failed change. Such a commit waits for no slot, pause or group: only other nodes' blocks count.
	Repairs bool
}

// Node is what the Node of one agent says.
type Node struct {
	Name         string
	Ready        bool     // the condition
	Addresses    []string // of status.addresses
	Group        string
	Commit       string            // that it is confirmed to run
	RunningSince time.Time         // since when
	Wanted       string            // the newest commit that it has looked at
	Waits        string            // for what that one waits on it; empty: for nothing
	Outcome      lifecycle.Outcome // of its last sync
	APIServer    string            // host:port of the API server that its agent asks
	Blocked      *Block
	RolledBack   []RolledBack // before that
}

// Block is a commit that has failed on a node. The node does not try its digest again, or not before Until. Released agents know the first four fields,
// and refuse the commit whatever the others say.
type Block struct {
	Commit string    `json:"commit"`
	Digest string    `json:"digest"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`

	Until    time.Time `json:"until,omitzero"`     // the node backs off until then, and tries it again by itself: the commit is not known to be to blame; zero if it is
	Since    time.Time `json:"since,omitzero"`     // when it was rolled back there for the first time; zero: at Time
	Replaced bool      `json:"replaced,omitempty"` // another commit runs there since
}

// RolledBack is an earlier rollback on a node that has moved on to another commit.
type RolledBack struct {
	Block
	Ran time.Time `json:"ran,omitzero"` // when it was seen to run there after all; zero if it was not
}

// Slot is one Lease of a group.
type Slot struct {
	Index   int
	Name    string
	Group   string
	Holder  string // a node's name; empty if it is free
	Commit  string // for what it was taken
	Since   time.Time
	Etcd    bool        // its holder changes its member of etcd
	Again   bool        // its holder tries a commit again that was rolled back there
	Blocked []BlockedBy // what its holders have blocked, the newest first; counts if their Nodes are gone
	Version string      // that a write has to name
}

// BlockedBy is a block, with the node that has made it.
type BlockedBy struct {
	Node string `json:"node"`
	Block
	Before []BlockedBy `json:"before,omitempty"` // on other commits, the newest first
}

// Control is what operators have said about the whole fleet.
type Control struct {
	Paused *Mark           // all of it
	Groups map[string]Mark // groups that are paused, by name
	Retry  *Retry
}

// Mark is what an operator did, and why.
type Mark struct {
	By     string    `json:"by"`
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"`
}

func (m Mark) String() string {
	text := fmt.Sprintf("by %s at %s", m.By, m.Time.UTC().Format(time.RFC3339))
	if m.Reason != "" {
		text += ": " + m.Reason
	}
	return text
}

// Retry lets a commit be tried that a node has blocked.
type Retry struct {
	Commit string `json:"commit"`
	Mark
	// Seen has the time of each node's newest block, by that node's clock. A later block counts again, whichever clock is ahead.
	Seen map[string]time.Time `json:"seen,omitempty"`
}

// lifts reports whether an operator's retry covers a block: it is for this commit, and came after the block.
func (c Control) lifts(node string, block Block, commit string) bool {
	if c.Retry == nil || c.Retry.Commit != commit {
		return false
	}
	if seen, ok := c.Retry.Seen[node]; ok {
		return !block.Time.After(seen)
	}
	return c.Retry.Time.After(block.Time)
}

// Lifted reports whether the node that has blocked its commit is to try it again.
func (c Control) Lifted(node string, block Block) bool {
	return c.lifts(node, block, block.Commit)
}

// NotNow says why a node has to wait, and when to ask again.
type NotNow struct {
	Reason string
	After  time.Duration // ask again
	Soaks  bool          // all nodes run it that have to, and only time has to pass
}

func (n *NotNow) Error() string { return n.Reason }

// Refused says why a commit is not tried on this node at all.
type Refused struct{ Reason string }

func (r *Refused) Error() string { return r.Reason }

func notNow(after time.Duration, format string, args ...any) error {
	return &NotNow{Reason: fmt.Sprintf(format, args...), After: after}
}
