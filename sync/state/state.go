// Package state stores a node's revisions on disk: the confirmed one, the blocked ones, and the change in progress.
//
// Everything lies below one folder, the agent's state.dir. What each file holds stands in docs/architecture.md, "Files on disk".
//
// The package decides nothing. It makes what rollout decides durable before rollout acts on it.
package state

import (
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Revision is one node's whole set of manifests, and where it came from.
type Revision struct {
	Origin
	Manifests render.Manifests
	Overrides []nodeselect.Override // what its fleet file allows besides; not kept on disk
	ContentID string                // identifies its commit's files on all nodes, for overrides; not kept on disk
	Windows   window.Windows        // when it may be begun on this node; not kept on disk
	Place     nodeselect.Place      // after which other nodes; not kept on disk
	Source    Source                // Source must be set by the caller that applies the revision.
}

// Origin says which revision is meant and who made it. The digest covers this node's rendered manifests alone, so that
// commits which do not touch this node share it.
type Origin struct {
	Digest  string    `json:"digest"`
	Commit  string    `json:"commit"` // empty for a set that was found on the node
	Subject string    `json:"subject"`
	Author  string    `json:"author,omitempty"`
	Time    time.Time `json:"time,omitzero"` // when it was committed, or found
}

// Short is the digest as logs and tables show it.
func (o Origin) Short() string { return shorten(o.Digest) }

// ShortCommit is the commit as logs and tables show it; "adopted" for a set that was found on the node.
func (o Origin) ShortCommit() string {
	if o.Commit == "" {
		return "adopted"
	}
	return shorten(o.Commit)
}

func shorten(hex string) string {
	const shown = 12
	return hex[:min(len(hex), shown)]
}

// State is what the node remembers, as in state.json.
type State struct {
	APIVersion string       `json:"apiVersion"`
	Kind       string       `json:"kind"`
	Confirmed  *Origin      `json:"confirmed,omitempty"` // nil until a revision is known to run here
	Rejected   []Rejection  `json:"rejected,omitempty"`  // not tried again until the content changes
	Deferred   Rejections   `json:"deferred,omitempty"`  // rolled back without blame; tried again later
	InProgress *Transaction `json:"inFlight,omitempty"`
	Evidence   string       `json:"evidence,omitempty"` // what the last good health check rests on
	Attempt    int          `json:"attempt"`            // the highest perch/attempt handed out; every write gets a new one
	Records    []Record     `json:"records,omitempty"`  // the history, the oldest first; for display only
	Facts      Facts        `json:"facts,omitzero"`     // what decisions need to know about past changes
}

// Rejection is a revision that was rolled back on this node.
type Rejection struct {
	Origin
	Reason     string    `json:"reason"`
	RejectedAt time.Time `json:"rejectedAt"`
	Unhealthy  bool      `json:"ill,omitempty"`   // the node was seen not to be healthy with it; else something came in between, like a full disk
	Tries      int       `json:"tries,omitempty"` // how often it was rolled back without blame
	Until      time.Time `json:"until,omitzero"`  // when it may be tried again; zero if it is blocked
}

// Transaction is a change under way from the confirmed revision to another one, or back.
type Transaction struct {
	Kind   ChangeKind `json:"kind,omitempty"`
	Source Source     `json:"source,omitempty"`
	// OriginalFrom is the digest that From had before an etcd upgrade made it equal to To. It is empty otherwise.
	OriginalFrom string `json:"originalFrom,omitempty"`

	From    Origin    `json:"from"`
	To      Origin    `json:"to"`
	Started time.Time `json:"started"`
	Attempt int       `json:"attempt"`           // the highest perch/attempt before this change: what it writes has a higher one
	Starts  int       `json:"starts"`            // agents that took it up and died; breaks crash loops
	Adopted []string  `json:"adopted,omitempty"` // files that were in place before perch: never removed
	Left    []string  `json:"left,omitempty"`    // digests of revisions whose changes this one replaced: files of theirs may lie about
	Blames  []string  `json:"blames,omitempty"`  // those of them to block if the node gets healthy: an operator has interrupted their rollback
	Stuck   string    `json:"stuck,omitempty"`   // why the node is unhealthy, where there is nothing to return to
	Keeps   *Origin   `json:"keeps,omitempty"`   // what a rollback confirms instead of the old revision, since etcd cannot be downgraded
	Before  Unhealthy `json:"before,omitempty"`  // what was unhealthy before anything was changed
	Back    *Rollback `json:"back,omitempty"`
	Away    *Away     `json:"away,omitempty"` // of the API server, so far
	Trigger Trigger   `json:"trigger,omitzero"`
	Kept    bool      `json:"kept,omitempty"` // Kept is true unless Source is SourceGit. Older releases read it instead of Source.
	// Overrides are those of the fleet file with which it was begun.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	// Etcd describes the etcd member before it got an image that may be of a newer minor version.
	Etcd *EtcdBaseline `json:"etcd,omitempty"`
}

// Unhealthy says by file why a Pod was unhealthy. A Pod that was unhealthy before a change, and is not part of it, is not held
// against it.
type Unhealthy map[string]string

// Rollback is why and how a change returns to where it came from.
type Rollback struct {
	Reason   string    `json:"reason"`
	Blame    bool      `json:"blame"`   // false if something other than the revision stopped it, like a full disk
	Attempt  int       `json:"attempt"` // the highest perch/attempt before the rollback
	Time     time.Time `json:"time"`
	Revived  bool      `json:"revived,omitempty"`  // the kubelet has been restarted for it
	Degraded string    `json:"degraded,omitempty"` // why the old revision does not get healthy, too; empty while it is not known
	Asked    bool      `json:"asked,omitempty"`    // the revision is not at fault: an operator's order, etcd's quorum, or an upgrade by hand
}

// Clone returns a copy that shares nothing.
func (f Transaction) Clone() Transaction {
	f.Adopted, f.Left, f.Before, f.Overrides = slices.Clone(f.Adopted), slices.Clone(f.Left), maps.Clone(f.Before), slices.Clone(f.Overrides)
	f.Blames = slices.Clone(f.Blames)
	f.Back, f.Away, f.Keeps = copied(f.Back), copied(f.Away), copied(f.Keeps)
	return f
}

func copied[T any](what *T) *T {
	if what == nil {
		return nil
	}
	return new(*what)
}

// RolledBack reports whether the change is being rolled back.
func (f Transaction) RolledBack() bool { return f.Back != nil }

// Phase says in one word where the node stands.
func (s State) Phase() lifecycle.Phase {
	switch {
	case s.InProgress != nil && s.InProgress.Problem() != "":
		return lifecycle.PhaseDegraded
	case s.InProgress != nil && s.InProgress.RolledBack():
		return lifecycle.PhaseRollingBack
	case s.InProgress != nil:
		return lifecycle.PhaseChanging
	case s.Confirmed != nil:
		return lifecycle.PhaseConfirmed
	default:
		return lifecycle.PhaseWaiting
	}
}

// Problem is why the node is degraded, or empty.
func (f Transaction) Problem() string {
	if f.Back != nil {
		return f.Back.Degraded
	}
	return f.Stuck
}
