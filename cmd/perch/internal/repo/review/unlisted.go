package review

import (
	"reflect"
	"slices"

	"github.com/perch-gitops/perch/nodeselect"
)

// UnlistedChanges describes the changes to the overlays that no node of the inventory uses. Other nodes may well use them,
// because autoscaled workers are never listed.
type UnlistedChanges struct {
	// Overlays lists the overlays whose Pods differ, and those that the fleet file adds, removes or assigns to other nodes.
	Overlays []string `json:"overlays,omitempty"`
	// Pods is like Changes.Pods. It lacks the Pods that start or stop because an existing overlay gains or loses nodes.
	Pods []PodChange `json:"changes,omitempty"`
	// NotCompared lists the overlays for which the earlier revision is invalid.
	NotCompared []string `json:"notCompared,omitempty"`
}

// IsEmpty reports whether the overlays are known to be unchanged.
func (u UnlistedChanges) IsEmpty() bool { return len(u.Overlays)+len(u.NotCompared) == 0 }

func (r Report) describeUnlistedChanges() UnlistedChanges {
	u := UnlistedChanges{Overlays: slices.Clone(r.reassignedOverlays)}
	var changes Changes
	indexByKey := map[string]int{}
	for _, t := range r.transitions {
		if t.IsNode() {
			continue
		}
		u.Overlays = append(u.Overlays, t.Overlay)
		for _, change := range diffManifests(t.before, t.after) {
			changes.addChange(t.Target, change, indexByKey)
		}
	}
	slices.Sort(u.Overlays)
	u.Overlays = slices.Compact(u.Overlays)
	sortChanges(changes.Pods)
	u.Pods = changes.Pods
	for _, target := range r.NotCompared {
		if !target.IsNode() {
			u.NotCompared = append(u.NotCompared, target.Overlay)
		}
	}
	return u
}

// listReassignedOverlays returns the overlays whose entries differ between two valid fleet files, and that no node of the
// inventory uses in either. The result may have duplicates.
func listReassignedOverlays(before, after *Fleet) (paths []string) {
	if before.FileErr != nil || after.FileErr != nil {
		return nil
	}
	wasUsed := findUsedOverlays(before.File, after.selection.nodes)
	isUsed := findUsedOverlays(after.File, after.selection.nodes)
	for _, path := range slices.Concat(before.File.OverlayPaths(), after.File.OverlayPaths()) {
		if wasUsed[path] || isUsed[path] {
			continue
		}
		if !reflect.DeepEqual(findOverlayEntry(before.File, path), findOverlayEntry(after.File, path)) {
			paths = append(paths, path)
		}
	}
	return paths
}

// findOverlayEntry returns the zero value if the fleet file does not list the path.
func findOverlayEntry(file nodeselect.Fleet, path string) nodeselect.Overlay {
	if i := slices.Index(file.OverlayPaths(), path); i >= 0 {
		return file.Overlays[i]
	}
	return nodeselect.Overlay{}
}
