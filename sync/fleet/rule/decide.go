package rule

import "time"

// Part is a bit set of the parts of a fleet's state. Each part is read separately.
type Part uint

// Decide requests the parts in this order. The parts that stop most nodes come first, and those that are most expensive
// to read come last.
const (
	// PartControl is the pauses and the retry that operators have set.
	PartControl Part = 1 << iota
	// PartBlocked is the nodes that have blocked a commit.
	PartBlocked
	// PartRollbacks is the nodes that have rolled back a commit, even if they now run another one.
	PartRollbacks
	// PartLagging is a sample of the nodes in earlier groups that do not run the commit.
	PartLagging
	// PartNearestGroups is all nodes, and then the slots, of the earlier groups that may not have finished.
	PartNearestGroups
	// PartSlots is the slots of the node's own group. For the first group and for a fix, it is all slots.
	PartSlots
	// PartMembers is the nodes of the node's own group, and whether its slot holders still have Nodes.
	PartMembers
	// PartOtherGroups is all nodes of the earlier groups, and then the slots of all groups.
	PartOtherGroups
	// PartRecheck is a second read of PartControl, PartBlocked and PartRollbacks, because a node may have blocked the
	// commit just before it released its slot.
	PartRecheck
	// AllParts is the set of all parts.
	AllParts = PartRecheck<<1 - 1
)

// Fleet holds the parts of a fleet's state that have been read. It is not safe for concurrent use.
type Fleet struct {
	// Loaded is the set of parts that have been read. All other parts are unknown.
	Loaded  Part
	Now     time.Time
	Control Control
	// Blocked lists the nodes that have blocked a commit. In a complete fleet, it also includes the nodes that have
	// rolled one back, or have a regression.
	Blocked []Node
	// RolledBack lists the nodes that have rolled back a commit.
	RolledBack []Node
	// Departed lists the deleted nodes whose blocks are recorded in slots.
	Departed []Node
	// Lagging is a sample of the nodes in earlier groups that do not run the commit.
	Lagging []Node
	// Groups holds, by name, the node's own group and the earlier groups that have been read in full.
	Groups map[string]Group
	// Slots holds the slots of all groups.
	Slots []Slot
	// DeletedHolders is the set of slot holders whose Nodes have been deleted.
	DeletedHolders map[string]bool
	// EligibleSince records when each node ahead in the queue became eligible for a slot. A node that is stopped or
	// polls only daily must not stall the rollout.
	EligibleSince map[string]time.Time

	queues map[queueKey]*slotQueue
}

// Group holds the slots and nodes of one group.
type Group struct {
	Slots   []Slot
	Members []Node
}

// IndexByGroup groups nodes and slots by their group name.
func IndexByGroup(nodes []Node, slots []Slot) map[string]Group {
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

// Decision is the result of Decide. A node may acquire Slot if Missing is zero and Err is nil.
type Decision struct {
	// Missing is the part that must be read before a decision can be made.
	Missing Part
	// Err is a *RetryAfterError or a *RefusedError that explains why the node cannot proceed.
	Err error
	// Part is the part that caused Err.
	Part Part
	// Group is the earlier group that the node is waiting for, if any.
	Group string
	// IsFull is true if a slot in the node's own group must be released first.
	IsFull bool
	// Slot is the slot to acquire. Its ResourceVersion is empty if the Lease does not exist yet.
	Slot Slot
	// Ahead lists the nodes that are eligible for a slot first but have not acquired one; see Fleet.EligibleSince.
	Ahead []string
}

// rules lists the checks in evaluation order, each with the part that it requires.
var rules = []struct {
	part Part
	rule func(Request, *Fleet, *Decision) error
}{
	{PartControl, checkPaused},
	{PartBlocked, checkBlockedEarly},
	{PartRollbacks, checkBlocked},
	{PartRollbacks, checkRegressions},
	{PartLagging, checkLaggingNodes},
	{PartNearestGroups, checkEarlierGroups},
	{PartSlots, checkNothing},
	{PartMembers, checkOwnGroup},
	{PartOtherGroups, checkExclusiveChanges}, // The rule checkEarlierGroups evaluates the other groups too, once they are read.
	{PartRecheck, checkNothing},              // The first four rules evaluate the refreshed data.
}

func checkNothing(Request, *Fleet, *Decision) error { return nil }

// Decide determines whether a node may acquire a rollout slot. A single part may be enough to stop a node, but all
// relevant parts must have been read before it may proceed.
func Decide(w Request, f *Fleet) Decision {
	var d Decision
	for _, r := range rules {
		if !w.needsPart(r.part) {
			continue
		}
		if f.Loaded&r.part == 0 {
			return Decision{Missing: r.part}
		}
		d.Err = r.rule(w, f, &d)
		if d.Err != nil {
			d.Part = r.part
			return d
		}
	}
	return d
}

func (w Request) needsPart(part Part) bool {
	if w.IsFix {
		// The slots hold the blocks of deleted Nodes.
		return part&(PartControl|PartBlocked|PartRollbacks|PartSlots) != 0
	}
	switch part {
	case PartLagging, PartNearestGroups:
		return len(w.Place.Before) > 0
	case PartOtherGroups:
		return len(w.Place.Before) > 0 || w.ChangesEtcd || w.IsRetry
	}
	return true
}

// NewCompleteFleet returns a copy of f that is marked as fully read. Decide caches results that many nodes share, so
// the fleet must not be modified afterward.
func NewCompleteFleet(f Fleet) *Fleet {
	f.Loaded = AllParts
	f.queues = map[queueKey]*slotQueue{}
	return &f
}
