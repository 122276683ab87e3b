package guard

import (
	"cmp"
	"slices"
)

// transition is one step of a change. It adds an instance, removes the instances that it replaces, or both.
type transition struct {
	removed []instance
	// added is nil if the removed instances have no successor.
	added *instance
}

// planTransitions returns the steps between two states in the order in which they are applied: by wave, with removals
// last. An instance replaces the instance with the same name or, failing that, the removed instances of the same
// component, because a renamed etcd still starts on the old data.
func planTransitions(before, after []instance) []transition {
	var steps []transition
	removed := slices.DeleteFunc(slices.Clone(before), func(p instance) bool { return hasInstance(after, p) })
	for _, p := range after {
		p.isUpdated = true
		step := transition{added: &p}
		for _, old := range before {
			isRenamed := !hasInstance(before, p) && hasInstance(removed, old)
			if old.component == p.component && (old.name == p.name || isRenamed) {
				step.removed = append(step.removed, old)
			}
		}
		steps = append(steps, step)
	}
	slices.SortStableFunc(steps, func(a, b transition) int { return cmp.Compare(a.added.wave, b.added.wave) })
	return append(steps, transition{removed: removed})
}

// statesAfterSteps returns the instances that exist after each step.
func statesAfterSteps(before []instance, steps []transition) [][]instance {
	var result [][]instance
	current := before
	for _, step := range steps {
		current = slices.DeleteFunc(slices.Clone(current), func(p instance) bool { return hasInstance(step.removed, p) })
		if step.added != nil {
			current = append(current, *step.added)
		}
		result = append(result, current)
	}
	return result
}

// hasInstance reports whether instances contains one with the same name and component as p.
func hasInstance(instances []instance, p instance) bool {
	return slices.ContainsFunc(instances, func(other instance) bool { return other.name == p.name && other.component == p.component })
}

// hasComponent reports whether instances contains an instance of the component.
func hasComponent(instances []instance, component string) bool {
	return slices.ContainsFunc(instances, func(p instance) bool { return p.component == component })
}

// findVersionChanges returns the replacements of a component's instances for which both versions are known.
func findVersionChanges(steps []transition, component string) []versionChange {
	var changes []versionChange
	for _, step := range steps {
		if step.added == nil || step.added.component != component || step.added.version == nil {
			continue
		}
		for _, old := range step.removed {
			if old.version != nil {
				changes = append(changes, versionChange{old, *step.added})
			}
		}
	}
	return changes
}

// versionChange is the replacement of one instance with another, where both versions are known.
type versionChange struct{ from, to instance }

// minorDelta returns the number of minor versions that the effective version gains. It is negative for a downgrade.
func (m versionChange) minorDelta() int {
	return minorDelta(m.to.effectiveVersion(), m.from.effectiveVersion())
}

// String formats the change, such as "kube-system/etcd 3.7.3 -> 3.6.16".
func (m versionChange) String() string { return m.from.String() + " -> " + m.formatTarget() }

// formatTarget names the new version, and the Pod only if it is another one. The format is a released identifier in
// overrides. Do not change it.
func (m versionChange) formatTarget() string {
	if m.from.name == m.to.name {
		return m.to.version.String()
	}
	return m.to.String()
}
