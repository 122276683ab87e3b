package rule

import (
	"fmt"
	"slices"
)

// The model is a few nodes, an API server that compares and swaps, and everything that can go wrong between them. Each read, each write and
// each record on a node's disk is a step of its own, so that all that a node goes by may be out of date. What nodes decide, they
// decide by Decide; in which order they read is what that asks for, and what they write is what fleet.Cluster does. What an agent reads before it looks at
// slots is left out: it only keeps a node waiting sooner.

const (
	most3 = 3 // nodes
	most2 = 2 // groups, and slots of each
	none  = 0 // as a holder; node i holds as i+1
)

// Where an agent is. It is about to do what the name says.
const (
	idle     = iota
	down     // not running
	judge    // read which nodes have blocked the commit, in a protocol that does so too early
	read     // read the own group's slots
	members  // read the own group's nodes
	missing  // ask for holders that are not among them
	first    // read the nodes of the group that comes first
	firstHas // read its slots
	last     // read which nodes have blocked the commit
	note     // remember on disk that it may hold a slot
	take     // write the slot
	begin    // record the change
	fly      // change the node
	tell     // write to the own Node
	list     // read which slots it holds
	free     // write that one
	forget   // that it may hold a slot
	tellLast // of a protocol that gives back first
)

// agent is one node with all that is its own: what its Node says, its disk, and its process.
type agent struct {
	exists, ready         bool // the Node, and its condition
	saysRuns, saysBlocked bool // what the Node says

	may, changing, runs, blocked bool // on disk: may hold a slot, is between begin and landing, and what came of it

	at           uint8
	looked       bool         // this process has given back what an earlier one held
	seen         [most2]uint8 // the group's slots, as they were read
	stale        [most2]bool  // somebody has written that slot since
	was, wasUp   uint8        // nodes that were there, and ready, when they were read
	ran          uint8        // nodes that ran the commit then
	slot         uint8        // to be written
	late, lateAt uint8        // a write that has had no answer and may be applied still: taking or freeing, and which slot
	lateStale    bool

	off, saysOff bool // on disk: it has rolled the commit back, and tries it again some time; what the Node says of that
	back         bool // on disk: the change has rolled back
	recovered    bool // on disk: it runs the commit after it had rolled it back

	unlocked bool // an operator has taken its slot away while it was down
	warned   bool // when it looked at the slots, one was free whose last holder had blocked the commit
}

const (
	lateTake = 1 + iota
	lateFree
)

type world struct {
	agents  [most3]agent
	holders [most2][most2]uint8 // by group and slot
	faults  uint8               // that there have been
}

// setting is what does not change. without switches off parts of the protocol, to see that the model misses them.
type setting struct {
	group   [most3]int
	most    [most2]int
	absent  int   // nodes that there are not
	faults  uint8 // that may be: an agent that dies, an answer that is lost or late, a node that is not ready or deleted, an unlock
	away    bool  // the first node was not ready when the second one came to run the commit, and may come back
	excuses bool  // a commit may be rolled back that is not to blame, and others hear that a change has rolled back before it lands
	without without

	choices map[[8]uint8][2]int // of slots, by what was read
}

type without struct {
	cas, well, telling, life, rereading, remembering, rejudging, renewing, patience, slotsBefore bool
	again, backingOff                                                                            bool
}

// next is a state that follows, by what, and what is wrong with that step itself.
type next struct {
	world
	by    label
	wrong string
	fault bool // an operator or a fault that does not pass brings it about: no progress may depend on it
}

// label says what was done, by which node, to which slot, if to one.
type label struct {
	what       string
	node, slot int
}

func (l label) String() string { return fmt.Sprintf("node %d (slot %d) %s", l.node, l.slot, l.what) }

// goTo forgets what is not needed any more, so that states that are the same look the same.
func (a *agent) goTo(at uint8) {
	a.at = at
	found := at == first || at == firstHas || at == last || at == note || at == take // its slot
	keepsOne, keepsAll := found || at == free, at == members || at == missing
	for i := range a.seen {
		if !keepsAll && (!keepsOne || i != int(a.slot)) {
			a.seen[i], a.stale[i] = none, false
		}
	}
	if !keepsOne {
		a.slot = 0
	}
	if at != missing {
		a.was, a.wasUp, a.ran = 0, 0, 0
	}
	if !keepsAll && !found && at != begin {
		a.warned = false
	}
	a.unlocked = a.unlocked && (a.changing || a.blocked != a.saysBlocked)
}

// write changes a slot, unless somebody has since it was read.
func (s *setting) write(w *world, group, slot int, stale bool, holder uint8) bool {
	if stale && !s.without.cas {
		return false
	}
	w.holders[group][slot] = holder
	for i := range w.agents {
		if s.group[i] == group {
			w.agents[i].stale[slot] = w.agents[i].at != idle && w.agents[i].at != down
			w.agents[i].lateStale = w.agents[i].lateStale || w.agents[i].late != 0 && int(w.agents[i].lateAt) == slot
			w.agents[i].goTo(w.agents[i].at) // forgets what is not needed
		}
	}
	return true
}

// holds reports whether a node holds a slot.
func (w *world) holds(i int) bool {
	for _, group := range w.holders {
		if slices.Contains(group[:], uint8(i)+1) {
			return true
		}
	}
	return false
}

// refuses reports whether a node that has given its roll back says that it has blocked the commit. That it has rolled it back without blame counts as long
// as no such node runs it, and not for one that has done so itself.
func (w *world) refuses(asks int) bool {
	recovered := slices.ContainsFunc(w.agents[:], func(a agent) bool { return a.exists && a.recovered && a.saysRuns })
	for i, a := range w.agents {
		says := a.saysBlocked || a.saysOff && !recovered && !w.agents[asks].off
		if a.exists && says && i != asks && !w.holds(i) && !a.unlocked {
			return true
		}
	}
	return false
}

// forget has nobody be warned of what nobody says any more.
func (w *world) forget() {
	for i := range w.agents {
		w.agents[i].warned = w.agents[i].warned && w.refuses(i)
	}
}

// wrong says what must not be.
func (s *setting) wrong(w *world) string {
	var changing [most2]int
	for i, a := range w.agents {
		if !a.exists || a.unlocked {
			continue
		}
		if a.changing {
			changing[s.group[i]]++
		}
		if (a.blocked && !a.saysBlocked || a.off && !a.saysOff && !a.saysBlocked) && !w.holds(i) {
			return fmt.Sprintf("node %d has released its slot, and nobody can read that it has blocked the commit", i)
		}
	}
	for group, n := range changing {
		if n > s.most[group] {
			return fmt.Sprintf("%d nodes of group %d change at once", n, group)
		}
	}
	return ""
}

// done reports whether all is as it should be in the end.
func (w *world) done() bool {
	blockedCommits := slices.ContainsFunc(w.agents[:], func(a agent) bool { return a.exists && a.saysBlocked })
	for i, a := range w.agents {
		if a.exists && (a.at != idle || a.changing || a.late != 0 || w.holds(i) || !a.runs && !blockedCommits || a.runs != a.saysRuns || a.blocked != a.saysBlocked || a.off != a.saysOff) {
			return false
		}
	}
	return true
}
