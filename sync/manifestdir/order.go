package manifestdir

import (
	"maps"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// ordering brings changes into the order in which none of them meets a Pod that has to be gone first. The kubelet refuses a Pod
// whose host port is taken and never tries it again (kubernetes#138391), and two Pods at once would fight over a data folder.
// What need not make way stays in the order that it came in.
type ordering struct {
	changes []Change
	before  [][]int // by change, those that have to make way for it
}

func newOrdering(changes []Change) *ordering {
	o := &ordering{changes: changes, before: make([][]int, len(changes))}
	held := make([]holdings, len(changes))
	for i, change := range changes {
		held[i] = holdingsOf(change)
	}
	for y, later := range changes {
		for x, earlier := range changes {
			if x != y && later.Action != Remove && earlier.Old != nil && (held[x].makeWayFor(held[y]) || isRenamed(earlier, later)) {
				o.before[y] = append(o.before[y], x)
			}
		}
	}
	return o
}

// isRenamed reports whether a removal and an addition are about one workload.
func isRenamed(earlier, later Change) bool {
	return earlier.Action == Remove && later.startsAnew() && sameWorkload(earlier.Old, later.New)
}

// holdings is what a Pod has of the node, before and after its change.
type holdings struct {
	oldPorts, newPorts []podcheck.HostPort
	oldDirs, newDirs   []string
}

func holdingsOf(c Change) holdings {
	var h holdings
	if c.Old != nil {
		h.oldPorts = podcheck.HostPorts(c.Old.Pod)
	}
	if c.New != nil {
		h.newPorts, h.newDirs = podcheck.HostPorts(c.New.Pod), podcheck.DataDirs(c.New.Pod.Spec)
	}
	if !c.startsAnew() {
		h.oldDirs = podcheck.DataDirs(c.Old.Pod.Spec)
	}
	return h
}

// makeWayFor reports whether a Pod gives up what another one takes.
func (h holdings) makeWayFor(taker holdings) bool {
	givesPort := func(wanted podcheck.HostPort) bool {
		return slices.ContainsFunc(h.oldPorts, wanted.Clashes) && !slices.ContainsFunc(h.newPorts, wanted.Clashes)
	}
	givesDir := func(dir string) bool {
		return slices.Contains(h.oldDirs, dir) && !slices.Contains(h.newDirs, dir) && !slices.Contains(taker.oldDirs, dir)
	}
	return slices.ContainsFunc(taker.newPorts, givesPort) || slices.ContainsFunc(taker.newDirs, givesDir)
}

// MakesWayFor reports whether a change gives up a host port or a data folder that another one takes.
func (c Change) MakesWayFor(later Change) bool {
	return c.Old != nil && later.Action != Remove && holdingsOf(c).makeWayFor(holdingsOf(later))
}

// ordered returns the changes, each right after those that make way for it. If changes wait for each other in a ring, the replacement with the highest
// wave is split into a removal and an addition. Only one of a ring is split, so the folder is not emptied.
func (o *ordering) ordered() (changes []Change) {
	order, ring := o.walk()
	for ; ring != nil; order, ring = o.walk() {
		o.split(slices.Max(ring)) // they are sorted by wave
	}
	for _, i := range order {
		changes = append(changes, o.changes[i])
	}
	return changes
}

func (o *ordering) split(i int) {
	removal, addition := o.changes[i], o.changes[i]
	removal.Action, addition.Action = Remove, Add
	o.changes[i] = addition
	o.changes = append(o.changes, removal)
	o.before = append(o.before, nil)
	for _, before := range o.before {
		if at := slices.Index(before, i); at >= 0 {
			before[at] = len(o.changes) - 1
		}
	}
	o.before[i] = append(o.before[i], len(o.changes)-1)
}

// walk returns the order of the changes, or else some that wait for each other in a circle.
func (o *ordering) walk() (order, ring []int) {
	var path []int
	done := make([]bool, len(o.changes))
	var visit func(int) []int
	visit = func(i int) []int {
		if at := slices.Index(path, i); at >= 0 {
			return path[at:]
		}
		if done[i] {
			return nil
		}
		path = append(path, i)
		for _, earlier := range o.before[i] {
			if ring := visit(earlier); ring != nil {
				return ring
			}
		}
		path, done[i], order = path[:len(path)-1], true, append(order, i)
		return nil
	}
	for i := range o.changes {
		if ring := visit(i); ring != nil {
			return nil, ring
		}
	}
	return order, nil
}

// neverEmpty puts an early addition before a removal that would leave the folder without a Pod: from an empty folder the kubelet
// takes all Pods away, and brings back old ones with the next file. The kubelet may refuse what comes early, so that it is
// written once more after the removal.
func neverEmpty(inPlace map[string]render.Manifest, changes []Change) []Change {
	files := maps.Clone(inPlace)
	var safe []Change
	for i := 0; i < len(changes); i++ {
		change := changes[i]
		if change.Action == Remove && len(files) == 1 && i+1 < len(changes) && changes[i+1].startsAnew() {
			early, again := changes[i+1], changes[i+1]
			early.Early = true
			written := *early.New
			written.Stamp = render.Stamp{Digest: written.Digest, Attempt: earlyAttempt}
			again.Action, again.Old = Replace, &written
			safe = append(safe, early, change, again)
			delete(files, change.File)
			files[again.File] = written
			i++
			continue
		}
		if change.Action == Remove {
			delete(files, change.File)
		} else {
			files[change.File] = *change.New
		}
		safe = append(safe, change)
	}
	return safe
}
