package repocmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Comparison is the output of perch diff.
type Comparison struct {
	From         comparedRevision `json:"from"`
	To           comparedRevision `json:"to"`
	Nodes        int              `json:"nodes"`
	ChangedNodes int              `json:"changedNodes"`
	// Restarts, Starts and Stops count Pods across all nodes.
	Restarts int              `json:"restarts"`
	Starts   int              `json:"starts"`
	Stops    int              `json:"stops"`
	Changes  []comparedChange `json:"changes"`
	// NotCompared lists the nodes for which REV1 is invalid.
	NotCompared []string `json:"notCompared"`
	// Refusals lists the changes that the nodes would refuse.
	Refusals []finding `json:"refusals"`
	// Errors lists the errors in REV2.
	Errors []finding `json:"errors"`
	// Warnings lists the errors in REV1 and the guards that are ineffective in REV2.
	Warnings []finding `json:"warnings"`

	Downtimes []sharedDowntime `json:"downtimes,omitempty"`
	// Skipped has the same meaning as in FleetValidation.
	Skipped []string `json:"skipped,omitempty"`
}

type comparedRevision struct {
	Revision string `json:"revision"`
	Commit   string `json:"commit,omitempty"`
	Subject  string `json:"subject"`
}

// comparedChange is a change to one Pod, with the nodes on which the change is identical.
type comparedChange struct {
	explain.Change
	Nodes []string `json:"nodes"`

	details   []explain.Detail
	downtimes []explain.Downtime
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

// addChange records a change on one node and merges it with identical changes on other nodes. indexByKey holds the index
// in c.Changes of each change recorded so far.
func (c *Comparison) addChange(node string, change manifestdir.Change, indexByKey map[string]int) {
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
		i = len(c.Changes)
		indexByKey[key] = i
		c.Changes = append(c.Changes, comparedChange{
			Change:    explain.DescribeChange(change),
			details:   explain.ListDetails(change),
			downtimes: explain.EstimateDowntimes([]manifestdir.Change{change}),
		})
	}
	c.Changes[i].Nodes = append(c.Changes[i].Nodes, node)
}

// sortChanges sorts the changes in the order in which a node applies them: by wave, with removals last.
func (c *Comparison) sortChanges() {
	rank := map[manifestdir.Action]int{manifestdir.Remove: 1}
	slices.SortStableFunc(c.Changes, func(a, b comparedChange) int {
		return cmp.Or(cmp.Compare(rank[a.Action], rank[b.Action]), cmp.Compare(a.Wave, b.Wave), cmp.Compare(a.File, b.File))
	})
}

func (c Comparison) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("From %s\nTo   %s\n", c.From, c.To)
	for _, change := range c.Changes {
		w.Printf("\n%s: Pod %s %s %s; %s\n%s", change.File, change.Pod, change.Effect(), describeNodes(change.Nodes, c.Nodes), change.Reason, terminal.NewColorizer(out).ColorizeDiff(change.Diff))
	}
	w.Printf("\n")
	printFindings(w, "", c.Refusals, c.Nodes)
	printFindings(w, "", c.Errors, c.Nodes)
	printFindings(w, "warning: ", c.Warnings, c.Nodes)
	printFindings(w, "", downtimeFindings(c.Downtimes), c.Nodes)
	w.Printf("%s%s\n", describeSkippedNodes(c.Skipped), c.summary())
	return w.Err
}

func (r comparedRevision) String() string {
	if r.Commit == "" {
		return r.Revision + "  " + r.Subject
	}
	return r.Revision + "  " + sanitize.ShortHash(r.Commit) + "  " + r.Subject
}

// summary returns a one-line summary of the comparison.
func (c Comparison) summary() string {
	text := "No changes."
	if len(c.Changes) > 0 {
		text = fmt.Sprintf("%d of %s would change. Pods to restart: %d, to start: %d, to stop: %d.",
			c.ChangedNodes, terminal.FormatCount(c.Nodes, "node"), c.Restarts, c.Starts, c.Stops)
	} else if len(c.NotCompared)+len(c.Errors) > 0 {
		text = "No changes on the nodes that could be compared."
	}
	if n := len(c.NotCompared); n > 0 {
		text += fmt.Sprintf(" %s (%s) cannot be compared because %s is invalid for them.",
			terminal.FormatCount(n, "node"), abbreviateList(c.NotCompared), c.From.Revision)
	}
	if n := len(c.Refusals); n > 0 {
		text += fmt.Sprintf(" %s would be refused.", terminal.FormatCount(n, "change"))
	}
	if n := len(c.Errors); n > 0 {
		text += fmt.Sprintf(" %s is invalid: %s.", c.To.Revision, terminal.FormatCount(n, "error"))
	}
	return text
}
