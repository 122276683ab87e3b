// Package status says where a node stands: what Git names, what runs here, and whether that is healthy.
//
// Its Node is what `perch status -o json` prints. Metrics, notifications, the cluster and the terminal read it, and none of them keeps the
// same facts again.
package status

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Node is where a node stands at one moment. Its JSON is released: fields are added, and none changes.
type Node struct {
	Name       string                `json:"node"`
	State      lifecycle.Phase       `json:"state"`
	Agent      bool                  `json:"agent"`            // one runs, and has answered
	Newest     *state.Newest         `json:"newest,omitempty"` // the commit that Git names, also where this node cannot use it
	Wanted     *state.Origin         `json:"wanted"`           // the newest revision that it can
	Confirmed  *state.Origin         `json:"confirmed"`        // what runs here, or is returned to
	Waits      *state.Waits          `json:"waits,omitempty"`  // what the wanted revision waits for
	Held       *state.Hold           `json:"held,omitempty"`
	HeldPods   map[string]state.Hold `json:"heldPods,omitempty"` // by namespace/name
	InProgress *state.Transaction    `json:"inFlight"`
	Rejected   []Rejection           `json:"rejected"`
	Deferred   []Rejection           `json:"deferred"` // rolled back without blame, to be tried again
	LastSync   *state.LastSync       `json:"lastSync"`
	Health     Health                `json:"health,omitempty"`        // of what runs here; empty: nothing does
	Evidence   string                `json:"evidence,omitempty"`      // what the last good health check rests on
	Progress   *state.Progress       `json:"progress,omitempty"`      // what the agent is doing in the middle of a change
	Now        *health.Report        `json:"now,omitempty"`           // what runs at this moment; nil with health.mode none
	Unseen     string                `json:"unseen,omitempty"`        // why that is not known
	Upgrade    string                `json:"beforeUpgrade,omitempty"` // what to do before an upgrade that is not perch's, such as kubeadm's

	Certificates []certificates.Certificate `json:"certificates,omitempty"` // that this node needs; the one to renew first comes first

	Records []state.Record    `json:"-"` // what became of the changes, the oldest first: perch history prints them
	Facts   state.Facts       `json:"-"` // what decisions need to know about past changes
	Place   *nodeselect.Place `json:"-"` // in the rollout of its fleet file; nil: not known
}

// Standing is the result of the last sync that said anything about the node. Notifications and annotations show it. Most syncs do not change it.
type Standing struct {
	Outcome   lifecycle.Outcome `json:"outcome"` // Waiting, Confirmed, RolledBack, Refused, Degraded, or that a change is in progress; empty: not known yet
	Reason    string            `json:"reason,omitempty"`
	Message   string            `json:"message,omitempty"`
	Since     time.Time         `json:"since"`
	Confirmed state.Origin      `json:"confirmed"` // the commit and digest that it runs, or is to run
}

// Rejection is a revision that was rolled back here.
type Rejection struct {
	Digest  string    `json:"digest"`
	Commit  string    `json:"commit"`
	Subject string    `json:"subject,omitempty"`
	Author  string    `json:"author,omitempty"`
	Reason  string    `json:"reason"`
	Time    time.Time `json:"time"`
	Until   time.Time `json:"until,omitzero"` // when it may be tried again; zero: not before its content changes
}

// Of builds the status from a node's records. Last is nil before the first sync.
func Of(stored state.State, holds state.Holds, last *state.LastSync) Node {
	n := Node{State: stored.Phase(), Confirmed: stored.Confirmed, Held: holds.Node, HeldPods: holds.Pods, InProgress: stored.InProgress,
		Rejected: rejections(stored.Rejected), Deferred: rejections(stored.Deferred), LastSync: last, Evidence: stored.Evidence, Records: stored.Records}
	n.Facts = stored.Facts
	if last != nil {
		n.Newest, n.Wanted, n.Waits = last.Newest, last.Wanted, last.Waits
		if last.Time.IsZero() { // the first one is under way
			n.LastSync = nil
		}
	}
	if n.isOver(n.Waits) {
		n.Waits = nil
	}
	return n
}

// Read is Of what is on the disk, whether an agent runs or not.
func Read(dir, holdFile string) (Node, error) {
	stored, err := state.Read(dir)
	if err != nil {
		return Node{}, err
	}
	last, err := state.ReadLastSync(dir)
	n := Of(stored, state.ReadHolds(dir, holdFile), last)
	n.Progress = state.ReadProgress(dir)
	return n, err
}

func rejections(all []state.Rejection) []Rejection {
	list := []Rejection{}
	for _, r := range all {
		list = append(list, Rejection{r.Digest, r.Commit, r.Subject, r.Author, r.Reason, r.RejectedAt, r.Until})
	}
	return list
}

// isOver reports whether a recorded wait has ended. The next sync may take minutes to record that.
func (n Node) isOver(waits *state.Waits) bool {
	return waits != nil && (n.Changes() || waits.For == "hold" && n.Held == nil || waits.For == "podHold" && len(n.HeldPods) == 0)
}

// Changes reports whether a change is in progress, forward or back. One that has left the node degraded is none.
func (n Node) Changes() bool { return n.InProgress != nil && n.InProgress.Problem() == "" }

// AtRest reports whether no change is open on the node: it is not changing, degraded or interrupted.
func (n Node) AtRest() bool {
	return n.InProgress == nil && (n.LastSync == nil || n.LastSync.Outcome != lifecycle.Interrupted)
}

// NeedsFix reports whether the newest commit was refused or has failed, which takes a person to end.
func (n Node) NeedsFix() bool {
	return !n.Changes() && n.LastSync != nil && (n.LastSync.Outcome == lifecycle.Refused || n.LastSync.Outcome == lifecycle.Failed)
}

// Runs reports whether the node is confirmed to run the newest revision that it can use.
func (n Node) Runs() bool {
	return n.Wanted != nil && n.Confirmed != nil && n.Wanted.Digest == n.Confirmed.Digest
}

// UpToDate reports whether the node runs the newest commit that it has seen in Git, with no change open.
func (n Node) UpToDate() bool { return n.Runs() && n.Unusable() == "" && n.InProgress == nil }

// Unusable is why this node cannot use the commit that Git names; empty if it can.
func (n Node) Unusable() string {
	if n.Newest == nil {
		return ""
	}
	return n.Newest.Unusable
}

// Rejection returns what stands against a revision here, whether it is known to be to blame or not, or nil.
func (n Node) Rejection(digest string) *Rejection {
	for _, r := range slices.Concat(n.Rejected, n.Deferred) {
		if r.Digest == digest {
			return &r
		}
	}
	return nil
}

// BacksOff returns why and until when the revision that Git names is not tried, though it is not known to be to blame; nil if it is.
func (n Node) BacksOff(now time.Time) *Rejection {
	if n.Wanted == nil || n.Unusable() != "" {
		return nil
	}
	r := n.Rejection(n.Wanted.Digest)
	if r == nil || !now.Before(r.Until) || now.Before(r.Time) { // the latter was made by a clock that was ahead
		return nil
	}
	return r
}
