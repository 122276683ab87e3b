package guard

import (
	"cmp"
	"slices"
)

// transition is one step of a change: a part comes, or those that it takes the place of go, or both.
type transition struct {
	out []part
	in  *part // nil if the parts that go have no successor
}

// transitions returns the steps from one state to another, in the order in which they are made: by wave, and removals last. A
// part takes the place of the one with its name, else of those of its component that are no longer there: an etcd under
// another name still starts on the old one's data.
func transitions(before, after []part) []transition {
	var steps []transition
	gone := slices.DeleteFunc(slices.Clone(before), func(p part) bool { return has(after, p) })
	for _, p := range after {
		p.after = true
		step := transition{in: &p}
		for _, old := range before {
			if old.component == p.component && (old.name == p.name || !has(before, p) && has(gone, old)) {
				step.out = append(step.out, old)
			}
		}
		steps = append(steps, step)
	}
	slices.SortStableFunc(steps, func(a, b transition) int { return cmp.Compare(a.in.wave, b.in.wave) })
	return append(steps, transition{out: gone})
}

// states returns what stands after each step.
func states(before []part, steps []transition) [][]part {
	var all [][]part
	now := before
	for _, step := range steps {
		now = slices.DeleteFunc(slices.Clone(now), func(p part) bool { return has(step.out, p) })
		if step.in != nil {
			now = append(now, *step.in)
		}
		all = append(all, now)
	}
	return all
}

// has says whether a part with this name and component is among others.
func has(ps []part, p part) bool {
	return slices.ContainsFunc(ps, func(other part) bool { return other.name == p.name && other.component == p.component })
}

// hasComponent says whether any part of the component is among these.
func hasComponent(ps []part, component string) bool {
	return slices.ContainsFunc(ps, func(p part) bool { return p.component == component })
}

// moves returns how the parts of a component change to versions that can be compared.
func moves(steps []transition, component string) []move {
	var all []move
	for _, step := range steps {
		if step.in == nil || step.in.component != component || step.in.version == nil {
			continue
		}
		for _, old := range step.out {
			if old.version != nil {
				all = append(all, move{old, *step.in})
			}
		}
	}
	return all
}

type move struct{ from, to part }

// minors is how many minor releases it goes up.
func (m move) minors() int { return minors(m.to.version, m.from.version) }

// String is what an override names: "kube-system/etcd 3.7.3 -> 3.6.16".
func (m move) String() string {
	if m.from.name == m.to.name {
		return m.from.String() + " -> " + m.to.version.String()
	}
	return m.from.String() + " -> " + m.to.String()
}
