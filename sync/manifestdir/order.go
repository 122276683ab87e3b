package manifestdir

import (
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// changeGraph orders changes so that no Pod starts before a conflicting Pod has terminated. The kubelet rejects a Pod
// whose host port is in use and never retries it (kubernetes#138391), and two Pods must not write to the same data
// directory. Independent changes keep their original order.
type changeGraph struct {
	changes []Change
	// prerequisites holds, for each change, the indexes of the changes that must be applied before it.
	prerequisites [][]int
}

func newChangeGraph(changes []Change) *changeGraph {
	g := &changeGraph{changes: changes, prerequisites: make([][]int, len(changes))}
	resources := lists.Map(changes, newHostResources)
	for j, later := range changes {
		for i, earlier := range changes {
			if i == j || later.Action == Remove || earlier.Old == nil {
				continue
			}
			if resources[i].releasesTo(resources[j]) || isRename(earlier, later) {
				g.prerequisites[j] = append(g.prerequisites[j], i)
			}
		}
	}
	return g
}

// isRename reports whether two changes remove a workload and add it again under a different name.
func isRename(earlier, later Change) bool {
	return earlier.Action == Remove && later.startsNewPod() && isSameWorkload(earlier.Old, later.New)
}

// hostResources holds the host ports and data directories that a Pod uses before and after a change.
type hostResources struct {
	oldPorts, newPorts []podcheck.HostPort
	oldDirs, newDirs   []string
}

func newHostResources(c Change) hostResources {
	var r hostResources
	if c.Old != nil {
		r.oldPorts = podcheck.HostPorts(c.Old.Pod)
	}
	if c.New != nil {
		r.newPorts = podcheck.HostPorts(c.New.Pod)
		r.newDirs = podcheck.DataDirs(c.New.Pod.Spec)
	}
	if !c.startsNewPod() {
		r.oldDirs = podcheck.DataDirs(c.Old.Pod.Spec)
	}
	return r
}

// releasesTo reports whether one Pod releases a resource that the other Pod acquires.
func (r hostResources) releasesTo(other hostResources) bool {
	releasesPort := func(wanted podcheck.HostPort) bool {
		return slices.ContainsFunc(r.oldPorts, wanted.ConflictsWith) && !slices.ContainsFunc(r.newPorts, wanted.ConflictsWith)
	}
	releasesDir := func(dir string) bool {
		isReleased := slices.Contains(r.oldDirs, dir) && !slices.Contains(r.newDirs, dir)
		return isReleased && !slices.Contains(other.oldDirs, dir)
	}
	return slices.ContainsFunc(other.newPorts, releasesPort) || slices.ContainsFunc(other.newDirs, releasesDir)
}

// ReleasesResourcesFor reports whether a change releases a host port or data directory that a later change acquires.
func (c Change) ReleasesResourcesFor(later Change) bool {
	return c.Old != nil && later.Action != Remove && newHostResources(c).releasesTo(newHostResources(later))
}

// sortChanges returns the changes, each directly after its prerequisites. It breaks a cycle by splitting the
// replacement with the highest wave into a removal and an addition. Only one change per cycle is split, so the
// directory never becomes empty.
func (g *changeGraph) sortChanges() (changes []Change) {
	order, cycle := g.topologicalOrder()
	for ; cycle != nil; order, cycle = g.topologicalOrder() {
		// The changes are sorted by wave, so the highest index has the highest wave.
		g.splitChange(slices.Max(cycle))
	}
	for _, i := range order {
		changes = append(changes, g.changes[i])
	}
	return changes
}

// splitChange replaces a change with a removal and an addition. Changes that depended on it then depend on the removal.
func (g *changeGraph) splitChange(i int) {
	removal := g.changes[i]
	removal.Action = Remove
	addition := g.changes[i]
	addition.Action = Add
	g.changes[i] = addition
	g.changes = append(g.changes, removal)
	g.prerequisites = append(g.prerequisites, nil)
	for _, prerequisites := range g.prerequisites {
		if index := slices.Index(prerequisites, i); index >= 0 {
			prerequisites[index] = len(g.changes) - 1
		}
	}
	g.prerequisites[i] = append(g.prerequisites[i], len(g.changes)-1)
}

// topologicalOrder returns the indexes of the changes in dependency order, or the indexes of a cycle if there is one.
func (g *changeGraph) topologicalOrder() (order, cycle []int) {
	var path []int
	done := make([]bool, len(g.changes))
	var visit func(int) []int
	visit = func(i int) []int {
		if index := slices.Index(path, i); index >= 0 {
			return path[index:]
		}
		if done[i] {
			return nil
		}
		path = append(path, i)
		for _, earlier := range g.prerequisites[i] {
			if cycle := visit(earlier); cycle != nil {
				return cycle
			}
		}
		path = path[:len(path)-1]
		done[i] = true
		order = append(order, i)
		return nil
	}
	for i := range g.changes {
		if cycle := visit(i); cycle != nil {
			return nil, cycle
		}
	}
	return order, nil
}

// avoidEmptyDirectory moves an addition ahead of a removal that would leave the directory without a Pod. If the
// directory is empty, the kubelet removes all Pods and then resurrects old ones when the next file appears. The kubelet
// may reject the early Pod, so its manifest is written again after the removal.
func avoidEmptyDirectory(installed map[string]render.Manifest, changes []Change) []Change {
	files := maps.Clone(installed)
	var result []Change
	for i := 0; i < len(changes); i++ {
		change := changes[i]
		removesLastPod := change.Action == Remove && len(files) == 1
		precedesNewPod := i+1 < len(changes) && changes[i+1].startsNewPod()
		if removesLastPod && precedesNewPod {
			early := changes[i+1]
			early.Early = true
			written := *early.New
			written.Stamp = render.Stamp{Digest: written.Digest, Attempt: earlyAttempt}
			rewrite := changes[i+1]
			rewrite.Action = Replace
			rewrite.Old = &written
			result = append(result, early, change, rewrite)
			delete(files, change.File)
			files[rewrite.File] = written
			i++
			continue
		}
		if change.Action == Remove {
			delete(files, change.File)
		} else {
			files[change.File] = *change.New
		}
		result = append(result, change)
	}
	return result
}
