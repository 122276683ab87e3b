package scale

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Rules are what a fleet has to keep, said once more apart from the code that keeps them.
type Rules struct {
	Groups  []string // in their order
	Percent int      // of a group that may change or be unavailable at once
	Soak    time.Duration
}

// Turn is one node's hold of a rollout slot, for one commit.
type Turn struct {
	Node, Group, Commit string
	Slot                string
	From, To            time.Time // To is zero while it is held
	Over                string    // from whom it was taken over
}

// Ledger is who held which slot when, as the audit log has it.
type Ledger struct {
	rules      Rules
	nodes      map[string]*life
	unanswered map[string][]Entry // writes of a Lease whose answer nobody saw, by Lease
	holds      map[string]*Turn   // by slot
	versions   map[string]string  // by slot: the last one that was seen

	Turns      []*Turn
	Most       map[string]int // how many held a slot of a group at once, by group
	Gaps       int            // changes of a Lease that only the next one tells of
	Violations []string
}

// life is what became of one Node.
type life struct {
	group     string
	since     time.Time // when it said so
	runs      []said    // in their order
	unhealthy []span
	deleted   time.Time
}

// said is a commit that a node said to run.
type said struct {
	commit      string
	asked, done time.Time
	running     time.Time // since when, by its own word
	blocked     string
}

type span struct{ from, to time.Time }

func (l *life) isDeleted(at time.Time) bool { return !l.deleted.IsZero() && !l.deleted.After(at) }

// notReady reports whether the Node was not ready at any time between two.
func (l *life) notReady(from, to time.Time) bool {
	return slices.ContainsFunc(l.unhealthy, func(s span) bool { return !s.from.After(to) && (s.to.IsZero() || !s.to.Before(from)) })
}

// notReadyThroughout reports whether it never was.
func (l *life) notReadyThroughout(from, to time.Time) bool {
	return slices.ContainsFunc(l.unhealthy, func(s span) bool { return !s.from.After(from) && (s.to.IsZero() || !s.to.Before(to)) })
}

// stale is how old what an agent decides by may be by the time at which its write arrives: a few requests.
const stale = 20 * time.Second

// NewLedger goes through an audit log.
func NewLedger(rules Rules, entries []Entry) *Ledger {
	l := &Ledger{rules: rules, nodes: map[string]*life{}, unanswered: map[string][]Entry{}, holds: map[string]*Turn{}, versions: map[string]string{}, Most: map[string]int{}}
	answered := map[string]bool{}
	var writes []Entry
	for _, e := range entries {
		if e.complete() {
			answered[e.AuditID] = true
		}
		switch {
		case e.succeeded() && e.ObjectRef.Resource == "nodes":
			l.node(&e)
		case e.succeeded() && e.ofLease() && e.writes():
			writes = append(writes, e)
		case e.complete() && e.agent() != "" && e.Response.Code == 403 && strings.Contains(e.Response.Message, "ValidatingAdmissionPolicy"):
			l.violated(e.Done, "node %s tried what the policy forbids: %s %s: %s", e.agent(), e.Verb, e.RequestURI, e.Response.Message)
		}
	}
	for _, e := range entries {
		if e.Stage == "RequestReceived" && !answered[e.AuditID] && e.writes() {
			_, slot, _ := strings.Cut(e.RequestURI, "/leases/")
			slot, _, _ = strings.Cut(slot, "?")
			l.unanswered[slot] = append(l.unanswered[slot], e) // of one that was to be created the name is not known
		}
	}
	slices.SortStableFunc(writes, func(a, b Entry) int { return cmp.Compare(version(&a), version(&b)) })
	for i := range writes {
		l.lease(&writes[i])
	}
	return l
}

// version is etcd's own: it puts all changes of all Leases in one order.
func version(e *Entry) int {
	n, err := strconv.Atoi(e.Answered.Metadata.ResourceVersion)
	if err != nil {
		return 0
	}
	return n
}

func (l *Ledger) violated(at time.Time, format string, args ...any) {
	l.Violations = append(l.Violations, at.Format("15:04:05.000")+" "+fmt.Sprintf(format, args...))
}

func (l *Ledger) node(e *Entry) {
	n := l.nodes[e.ObjectRef.Name]
	if n == nil {
		n = &life{}
		l.nodes[e.ObjectRef.Name] = n
	}
	if e.Verb == "delete" {
		n.deleted = e.Received
		return
	}
	for _, c := range e.Asked.Status.Conditions {
		if c.Type != "Ready" {
			continue
		}
		open := len(n.unhealthy) > 0 && n.unhealthy[len(n.unhealthy)-1].to.IsZero()
		if c.Status != "True" && !open {
			n.unhealthy = append(n.unhealthy, span{from: e.Received})
		} else if c.Status == "True" && open {
			n.unhealthy[len(n.unhealthy)-1].to = e.Done
		}
	}
	if e.agent() != e.ObjectRef.Name {
		return
	}
	labels := e.Asked.Metadata.Labels
	if group := text(labels, "perch/group"); group != "" && n.group == "" {
		n.group, n.since = group, e.Received
	}
	if commit := text(labels, "perch/commit"); commit != "" || text(labels, "perch/condemned") != "" {
		running, _ := time.Parse(time.RFC3339, text(e.Asked.Metadata.Annotations, "perch/running-since"))
		n.runs = append(n.runs, said{commit: commit, asked: e.Received, done: e.Done, running: running, blocked: text(labels, "perch/condemned")})
	}
}

// members are the nodes of a group whose Nodes there are.
func (l *Ledger) members(group string, at time.Time) map[string]*life {
	found := map[string]*life{}
	for name, n := range l.nodes {
		if n.group == group && !n.since.After(at) && !n.isDeleted(at) {
			found[name] = n
		}
	}
	return found
}

// most is how many of a group may change at once, by the largest that anybody may have taken it for.
func (l *Ledger) most(group string, at time.Time) int {
	return max(1, len(l.members(group, at.Add(-stale)))*l.rules.Percent/100, len(l.members(group, at))*l.rules.Percent/100)
}

// lease enters one change of a slot.
func (l *Ledger) lease(e *Entry) {
	slot := e.Answered.Metadata.Name
	group := text(e.Answered.Metadata.Labels, "perch/group")
	if group == "" {
		return // the control Lease
	}
	l.unseen(e, slot, group)
	l.versions[slot] = e.Answered.Metadata.ResourceVersion
	holder, before := e.Answered.Spec.HolderIdentity, l.holds[slot]
	switch {
	case before != nil && holder == before.Node, before == nil && holder == "" && e.Verb == "create":
		return
	case holder == "":
		l.end(e, before, slot)
		return
	case before != nil:
		if n := l.nodes[before.Node]; n == nil || !n.isDeleted(e.Done) {
			l.violated(e.Done, "node %s took slot %s from %s, whose Node is there", holder, slot, before.Node)
		}
		delete(l.holds, slot)
	}
	turn := &Turn{Node: holder, Group: group, Commit: text(e.Answered.Metadata.Annotations, "perch/commit"), Slot: slot, From: e.Done}
	if before != nil {
		turn.Over = before.Node
	}
	l.begin(turn, e.Received)
}

// unseen finds out what a Lease was changed to by an API server that was killed before it could say so.
func (l *Ledger) unseen(e *Entry, slot, group string) {
	base := e.Asked.Metadata.ResourceVersion
	if base == l.versions[slot] {
		return
	}
	l.Gaps++
	before, lost := l.holds[slot], append(l.unanswered[slot], l.unanswered[""]...)
	by := func(node string) *Entry {
		for i := range lost {
			if lost[i].agent() == node && lost[i].Received.Before(e.Received) {
				return &lost[i]
			}
		}
		return nil
	}
	if before != nil && before.Node != e.agent() && e.Answered.Spec.HolderIdentity != "" {
		if of := by(before.Node); of != nil { // it has given it back
			of.Answered.Metadata.ResourceVersion = base
			of.Done = e.Received
			l.end(of, before, slot)
			before = nil
		}
	}
	if before == nil && e.Answered.Spec.HolderIdentity == "" {
		if of := by(e.agent()); of != nil { // it has taken it
			l.begin(&Turn{Node: e.agent(), Group: group, Commit: text(e.Answered.Metadata.Annotations, "perch/commit"), Slot: slot, From: of.Received}, of.Received)
			return
		}
	}
	if len(lost) == 0 {
		l.violated(e.Done, "slot %s was changed from version %s, and not from %s: by nobody who was seen", slot, base, l.versions[slot])
	}
}
