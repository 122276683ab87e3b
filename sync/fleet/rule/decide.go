package rule

import "time"

// Part is a set of parts of a fleet. Each is read separately.
type Part uint

// Decide asks for them in this order: those that stop most nodes first, those that cost most to read last.
const (
	Operators Part = 1 << iota // what operators have said
	Blocked                    // which nodes have blocked a commit
	Past                       // on which nodes one was rolled back, though another one may run there by now
	Behind                     // a few nodes of the groups that come first, such as do not run the commit
	Nearest                    // of the groups that come first those that may not be done: all their nodes, and then their slots
	Slots                      // of the own group; of all groups for a first group, and for a repair
	Members                    // the nodes of the own group, and whether the holders of its slots still have Nodes
	Others                     // all nodes of the groups that come first, and then the slots of all groups
	Last                       // Operators, Blocked and Past once more: a node may have blocked the commit just before it released its slot
	All       = Last<<1 - 1
)

// Fleet is what was read of a fleet. Not safe for concurrent use.
type Fleet struct {
	Read       Part // nothing is known of the rest
	Now        time.Time
	Control    Control
	Blocked    []Node               // that have blocked a commit; in a Whole fleet also those that have rolled one back
	RolledBack []Node               // that have rolled one back
	Broken     []Node               // that have blocked one and are no Nodes any more: their slots say so
	Behind     []Node               // a few of the groups that come first
	Groups     map[string]Group     // by name: the own one, and those that come first of which all was read
	Slots      []Slot               // of all groups
	Gone       map[string]bool      // holders of slots whose Nodes were deleted
	Chances    map[string]time.Time // since when nodes could have gone first: one that is stopped, or polls daily, must not stall the rollout

	lines map[queue]*line
}

// Group is what was read of one group.
type Group struct {
	Slots   []Slot
	Members []Node
}

// Groups puts together by group what was read.
func Groups(nodes []Node, slots []Slot) map[string]Group {
	groups := map[string]Group{}
	for _, node := range nodes {
		group := groups[node.Group]
		group.Members = append(group.Members, node)
		groups[node.Group] = group
	}
	for _, slot := range slots {
		group := groups[slot.Group]
		group.Slots = append(group.Slots, slot)
		groups[slot.Group] = group
	}
	return groups
}

// Decision is what Decide says: a node may acquire Slot if nothing is Missing and No is nil.
type Decision struct {
	Missing Part     // has to be read before anything can be said
	No      error    // a *NotNow or a *Refused: who or what is in the way, and why
	Part    Part     // in which that was found
	Group   string   // which comes first and is in the way
	Full    bool     // somebody has to release a slot of the own group first
	Slot    Slot     // its Version is empty if there is no such Lease yet
	Ahead   []string // nodes that could go first and have not yet; see Fleet.Chances
}

// rules are asked one after the other, each once its part was read.
var rules = []struct {
	part Part
	rule func(Want, *Fleet, *Decision) error
}{
	{Operators, paused},
	{Blocked, refused},
	{Past, blocked},
	{Behind, behind},
	{Nearest, notDone},
	{Slots, nothing},
	{Members, place},
	{Others, notDone},
	{Others, oneAtATime},
	{Last, nothing}, // the first rules are asked about that
}

func nothing(Want, *Fleet, *Decision) error { return nil }

// Decide is the rule of the fleet: it says from what was read whether a node may acquire a rollout slot. One part may be enough to stop a node. To let
// it go, all parts that concern it have to be read.
func Decide(w Want, f *Fleet) Decision {
	var d Decision
	for _, r := range rules {
		if !w.concerns(r.part) {
			continue
		}
		if f.Read&r.part == 0 {
			return Decision{Missing: r.part}
		}
		if d.No = r.rule(w, f, &d); d.No != nil {
			d.Part = r.part
			return d
		}
	}
	return d
}

func (w Want) concerns(part Part) bool {
	if w.Repairs {
		return part&(Operators|Blocked|Past|Slots) != 0 // the slots have the blocks of deleted Nodes
	}
	switch part {
	case Behind, Nearest:
		return len(w.Place.Before) > 0
	case Others:
		return len(w.Place.Before) > 0 || w.Etcd || w.Again
	}
	return true
}

// Whole marks a fleet as read in full. Decide then caches what many nodes have in common, so the fleet must not be changed afterwards.
func Whole(f Fleet) *Fleet {
	f.Read, f.lines = All, map[queue]*line{}
	return &f
}
