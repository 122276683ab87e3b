package scale

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// begin enters an acquired slot, and checks it against all rules.
func (l *Ledger) begin(t *Turn, received time.Time) {
	most := l.most(t.Group, received)
	for slot, other := range l.holds {
		if other.Node == t.Node {
			l.violated(t.From, "node %s took slot %s and holds %s", t.Node, t.Slot, slot)
		}
	}
	l.holds[t.Slot] = t
	l.Turns = append(l.Turns, t)
	if number, err := strconv.Atoi(strings.TrimPrefix(t.Slot, t.Group+"-")); err != nil || number >= most {
		l.violated(t.From, "node %s took slot %s: group %s has %d", t.Node, t.Slot, t.Group, most)
	}
	if at := l.nodes[t.Node]; at == nil || at.group != t.Group {
		l.violated(t.From, "node %s took a slot of group %s, to which it does not belong", t.Node, t.Group)
	}
	holders := l.holders(t.Group, t.From)
	l.Most[t.Group] = max(l.Most[t.Group], len(holders))
	if len(holders) > most {
		l.violated(t.From, "%d nodes of group %s change at once, %d may: %s", len(holders), t.Group, most, strings.Join(holders, " "))
	}
	for name, n := range l.members(t.Group, t.From) { // who had long been away counts, too
		if name != t.Node && n.notReadyThroughout(received.Add(-stale), t.From) && !slices.Contains(holders, name) {
			holders = append(holders, name)
		}
	}
	if len(holders) > most {
		l.violated(t.From, "node %s of group %s began while %d were changing or away, %d may be: %s", t.Node, t.Group, len(holders), most, strings.Join(holders, " "))
	}
	for i := range slices.Index(l.rules.Groups, t.Group) {
		l.comesAfter(t, l.rules.Groups[i])
	}
}

// holders are those of a group whose Nodes there are.
func (l *Ledger) holders(group string, at time.Time) []string {
	var names []string
	for _, turn := range l.holds {
		if n := l.nodes[turn.Node]; turn.Group == group && (n == nil || !n.isDeleted(at)) {
			names = append(names, turn.Node)
		}
	}
	slices.Sort(names)
	return names
}

// comesAfter checks an acquired slot against a group before its own: all of its nodes that were there ran the commit, and the last for as long
// as it soaks.
func (l *Ledger) comesAfter(t *Turn, group string) {
	away := 0
	for name, n := range l.members(group, t.From) {
		i := slices.IndexFunc(n.runs, func(s said) bool { return s.commit == t.Commit && !s.asked.After(t.From) })
		switch {
		case i < 0 && n.notReady(t.From.Add(-stale), t.From):
			away++
		case i < 0:
			l.violated(t.From, "node %s of group %s began while %s of group %s did not run its commit", t.Node, t.Group, name, group)
		case !n.notReady(t.From.Add(-stale), t.From) && t.From.Before(n.runs[i].running.Add(l.rules.Soak)):
			l.violated(t.From, "node %s of group %s began %s after %s of group %s", t.Node, t.Group, t.From.Sub(n.runs[i].running), name, group)
		}
	}
	if most := l.most(group, t.From); away > most {
		l.violated(t.From, "node %s of group %s began while %d nodes of group %s were away, and %d may be", t.Node, t.Group, away, group, most)
	}
}

// end enters that a slot is free.
func (l *Ledger) end(e *Entry, t *Turn, slot string) {
	if t == nil {
		l.violated(e.Done, "%s freed slot %s, which nobody held", e.User.Username, slot)
		return
	}
	delete(l.holds, slot)
	t.To = e.Done
	if e.agent() == "" {
		return // an operator's
	}
	if e.agent() != t.Node {
		l.violated(e.Done, "node %s freed slot %s, which %s held", e.agent(), slot, t.Node)
	}
	n := l.nodes[t.Node]
	if n == nil || !slices.ContainsFunc(n.runs, func(s said) bool {
		return s.done.After(t.From) && s.asked.Before(e.Done) && (s.commit == t.Commit && !s.running.Before(t.From.Truncate(time.Second)) || s.blocked == t.Commit)
	}) {
		l.violated(e.Done, "node %s gave slot %s back before it said that it runs commit %.12s, or that it has blocked it", t.Node, slot, t.Commit)
	}
}

// OnceEach holds against a ledger that each of these nodes held one slot for a commit, and no other more than one.
func (l *Ledger) OnceEach(commit string, nodes []string) {
	turns := map[string]int{}
	for _, t := range l.Turns {
		if t.Commit == commit {
			turns[t.Node]++
		}
	}
	for _, name := range nodes {
		if turns[name] == 0 {
			l.violated(time.Time{}, "node %s held no slot for commit %.12s", name, commit)
		}
	}
	for name, n := range turns {
		if n > 1 {
			l.violated(time.Time{}, "node %s held %d slots for commit %.12s", name, n, commit)
		}
	}
}

// Ended is when the last node released its slot for a commit.
func (l *Ledger) Ended(commit string) (first, last time.Time) {
	for _, t := range l.Turns {
		if t.Commit != commit {
			continue
		}
		if first.IsZero() || t.From.Before(first) {
			first = t.From
		}
		if t.To.After(last) {
			last = t.To
		}
	}
	return first, last
}
