package review

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Changes describes how the Pods of the nodes, and the fleet file, differ between two revisions.
type Changes struct {
	ChangedNodes int `json:"changedNodes"`
	// Restarts, Starts and Stops count Pods across all nodes.
	Restarts int `json:"restarts"`
	Starts   int `json:"starts"`
	Stops    int `json:"stops"`
	// Pods is in the order in which a node applies the changes: by wave, with removals last.
	Pods []PodChange `json:"changes"`
	// FleetFile lists the top-level fields of the fleet file that have changed.
	FleetFile []string `json:"fleetFile,omitempty"`
	// AgentSettings lists the changes to the agent settings, for which no Pod restarts. ChangedNodes does not count them.
	AgentSettings []SettingsChange `json:"agentSettings,omitempty"`
	// Unlisted describes the overlays that no node of the inventory uses. The other fields do not count them.
	Unlisted UnlistedChanges `json:"unlisted,omitzero"`
}

// PodChange is a change to one Pod, with the nodes on which the change is identical.
type PodChange struct {
	explain.Change
	Nodes []string `json:"nodes"`
	// Overlays is set instead of Nodes in UnlistedChanges.
	Overlays []string `json:"overlays,omitempty"`

	Details   []explain.Detail   `json:"-"`
	Downtimes []explain.Downtime `json:"-"`
}

// DescribeChanges returns the changes to the Pods of each node that could be compared.
func (r Report) DescribeChanges() Changes {
	c := Changes{Pods: []PodChange{}, FleetFile: r.changedFields, AgentSettings: r.settingChanges, Unlisted: r.describeUnlistedChanges()}
	indexByKey := map[string]int{}
	for _, t := range r.transitions {
		if !t.IsNode() {
			continue
		}
		c.ChangedNodes++
		for _, change := range diffManifests(t.before, t.after) {
			c.addChange(t.Target, change, indexByKey)
		}
	}
	sortChanges(c.Pods)
	return c
}

// sortChanges puts changes into the order in which a node applies them.
func sortChanges(changes []PodChange) {
	rank := map[manifestdir.Action]int{manifestdir.Remove: 1}
	slices.SortStableFunc(changes, func(a, b PodChange) int {
		return cmp.Or(cmp.Compare(rank[a.Action], rank[b.Action]), cmp.Compare(a.Wave, b.Wave), cmp.Compare(a.File, b.File))
	})
}

// listChangedFields returns the top-level fields in which two valid fleet files differ. It compares the parsed values, so
// comments and formatting do not count, and it uses reflection, so a new field cannot be forgotten.
func listChangedFields(before, after *Fleet) (names []string) {
	if before.FileErr != nil || after.FileErr != nil {
		return nil
	}
	for field, old := range reflect.ValueOf(before.File).Fields() {
		if !reflect.DeepEqual(old.Interface(), reflect.ValueOf(after.File).FieldByIndex(field.Index).Interface()) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			names = append(names, name)
		}
	}
	return names
}

// diffManifests returns the changes that turn before into after. They are not in the order in which a node applies them.
func diffManifests(before, after render.Manifests) (changes []manifestdir.Change) {
	for i, m := range after {
		switch old := before.Of(m.File); {
		case old == nil:
			changes = append(changes, manifestdir.Change{Action: manifestdir.Add, File: m.File, New: &after[i]})
		case old.Digest != m.Digest:
			changes = append(changes, manifestdir.Change{Action: manifestdir.Replace, File: m.File, Old: old, New: &after[i]})
		}
	}
	for i, m := range before {
		if after.Of(m.File) == nil {
			changes = append(changes, manifestdir.Change{Action: manifestdir.Remove, File: m.File, Old: &before[i]})
		}
	}
	return changes
}

// addChange records a change for one target and merges it with identical changes for other targets. indexByKey holds the
// index in c.Pods of each change recorded so far.
func (c *Changes) addChange(target Target, change manifestdir.Change, indexByKey map[string]int) {
	switch change.Action {
	case manifestdir.Add:
		c.Starts++
	case manifestdir.Replace:
		c.Restarts++
	case manifestdir.Remove:
		c.Stops++
	}
	key := change.File
	for _, m := range []*render.Manifest{change.Old, change.New} {
		key += "\n"
		if m != nil {
			key += m.Digest
		}
	}
	i, ok := indexByKey[key]
	if !ok {
		i = len(c.Pods)
		indexByKey[key] = i
		c.Pods = append(c.Pods, PodChange{
			Change:    explain.DescribeChange(change),
			Nodes:     []string{},
			Details:   explain.ListDetails(change),
			Downtimes: explain.EstimateDowntimes([]manifestdir.Change{change}),
		})
	}
	if pod := &c.Pods[i]; target.IsNode() {
		pod.Nodes = append(pod.Nodes, target.Node.Name)
	} else {
		pod.Overlays = append(pod.Overlays, target.Overlay)
	}
}
