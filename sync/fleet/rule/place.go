package rule

import (
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// place checks the node's own group: the node has to be a member, and a slot has to be free.
func place(w Want, f *Fleet, d *Decision) error {
	group := w.Place.Group.Name
	members, slots := f.Groups[group].Members, f.Groups[group].Slots
	self := named(w.Node, members)
	if self == nil { // without a Node its slot could be taken over while it changes
		return notNow(whileNext, "commit %.12s waits for a rollout slot: Node %s was deleted or registered anew, and does not say yet where this node stands", w.Commit, w.Node)
	}
	q := queue{group, w.Commit, w.Place.Group.Most(len(members))}
	held := Held(w.Node, slots)
	if held == nil {
		return f.line(q).place(self, d)
	}
	if held.Index >= q.most { // the group may have had more when it was taken
		return notNow(whileNext, "commit %.12s waits for a rollout slot: of group %q no more than %d may be at once by now, so this node releases the one that it holds", w.Commit, group, q.most)
	}
	d.Slot = *held
	return nil
}

// place finds the slot that one of the nodes is to take now.
func (l *line) place(self *Node, d *Decision) error {
	ahead, busy := l.ahead(self), l.occupied(self)
	places := l.most - len(busy.names)
	if places <= 0 {
		d.Full = busy.full
		return notNow(l.pace(len(ahead)), "commit %.12s waits for a rollout slot: %s, and of group %q no more than %d may be at once", l.commit, busy.said, l.group, l.most)
	}
	if len(ahead) >= places {
		d.Ahead = ahead[:places:places]
		return notNow(l.pace(len(ahead)), "commit %.12s waits for a rollout slot: it is after %s in group %q", l.commit, few(ahead), l.group)
	}
	if l.free == nil {
		l.free = l.freed()
	}
	if len(ahead) >= len(l.free) {
		return notNow(whileNext, "commit %.12s waits for a rollout slot: all places of group %q are taken", l.commit, l.group)
	}
	d.Slot = l.free[len(ahead)] // those before this one take the others at this moment
	return nil
}

// freed returns the slots that may be taken, those of deleted Nodes first.
func (l *line) freed() []Slot {
	var free []Slot
	for _, slot := range l.Slots {
		if l.fleet.Gone[slot.Holder] && slot.Index < l.most {
			free = append(free, slot)
		}
	}
	for index := range l.most {
		i := slices.IndexFunc(l.Slots, func(s Slot) bool { return s.Index == index })
		switch {
		case i < 0:
			free = append(free, Slot{Index: index})
		case l.Slots[i].Holder == "":
			free = append(free, l.Slots[i])
		}
	}
	return free
}

// Held returns the slot that a node holds, or nil.
func Held(node string, slots []Slot) *Slot {
	for i := range slots {
		if slots[i].Holder == node {
			return &slots[i]
		}
	}
	return nil
}

func named(name string, nodes []Node) *Node {
	for i := range nodes {
		if nodes[i].Name == name {
			return &nodes[i]
		}
	}
	return nil
}

// occupied lists the nodes that change or are not Ready, and describes them.
type occupied struct {
	names []string
	full  bool // some of them hold slots, and are all of the group
	said  string
}

// occupied gives one result for all Ready nodes, and one for all others. A node that holds a slot does not call it.
//
// A holder whose Node was deleted does not count: its slot is taken over. An unready node waits only for nodes that change, since its own change takes
// nothing down: else two unready nodes would keep each other from their fix. A degraded node counts only by its slot, so that an operator can take that
// away.
func (l *line) occupied(self *Node) occupied {
	found, known := l.busy[self.Ready]
	if known {
		return found
	}
	for _, slot := range l.Slots {
		if slot.Holder != "" && !l.fleet.Gone[slot.Holder] {
			found.names = append(found.names, slot.Holder)
		}
	}
	found.full = len(found.names) > 0 && !slices.ContainsFunc(found.names, func(name string) bool { return named(name, l.Members) == nil })
	if self.Ready {
		for _, node := range l.Members {
			if !node.Ready && !slices.Contains(found.names, node.Name) {
				found.names = append(found.names, node.Name)
			}
		}
	}
	found.said = l.describe(found.names)
	l.busy[self.Ready] = found
	return found
}

// describe says of each whether it changes and since when, or is not ready.
func (l *line) describe(busy []string) string {
	const few = 3
	var parts []string
	for _, name := range busy[:min(len(busy), few)] {
		if slot := Held(name, l.Slots); slot != nil {
			parts = append(parts, "node "+name+" holds a rollout slot since "+slot.Since.UTC().Format(time.RFC3339)+l.problem(*slot))
			continue
		}
		parts = append(parts, "node "+name+" is not ready")
	}
	if len(busy) > few {
		parts = append(parts, "and others")
	}
	return strings.Join(parts, ", ")
}

// problem says why a holder may keep its slot for long, and what to do.
func (l *line) problem(slot Slot) string {
	switch node := named(slot.Holder, l.Members); {
	case node == nil:
		return ""
	case !node.Ready:
		return " and is not ready (bring it back, or see `perch fleet unlock --help`)"
	case node.Outcome == lifecycle.Degraded:
		return " and is degraded (mend it, or see `perch fleet unlock --help`)"
	case slot.Overdue(l.fleet.Now):
		return ", which is long (if perch does not run there any more, start it, or see `perch fleet unlock --help`)"
	}
	return ""
}

// What a node says that it waits for.
const (
	ForSlot = "turn"
	ForFix  = "fix" // it has refused a commit, or failed with it
)

// Overdue reports whether somebody should see what keeps a healthy holder from releasing its slot: most changes take minutes.
func (s Slot) Overdue(now time.Time) bool {
	return !s.Since.IsZero() && now.Sub(s.Since) > 30*time.Minute
}

// few names a few nodes, without a verb.
func few(names []string) string {
	const few = 3
	if len(names) > few {
		return "nodes " + strings.Join(names[:few], ", ") + " and others"
	}
	if len(names) == 1 {
		return "node " + names[0]
	}
	return "nodes " + strings.Join(names, ", ")
}
