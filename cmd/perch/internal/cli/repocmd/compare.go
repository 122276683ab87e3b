package repocmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// Comparison is the output of perch diff.
type Comparison struct {
	From  review.Revision `json:"from"`
	To    review.Revision `json:"to"`
	Nodes int             `json:"nodes"`
	review.Changes
	// Unaffected is true if the cluster is known to need no promotion from REV1 to REV2; see review.IsUnaffected.
	Unaffected bool `json:"unaffected,omitempty"`
	// NotCompared lists the nodes for which REV1 is invalid.
	NotCompared []string `json:"notCompared"`
	// Refusals lists the changes that the nodes would refuse.
	Refusals []review.Finding `json:"refusals"`
	// Errors lists the errors in REV2.
	Errors []review.Finding `json:"errors"`
	// Warnings lists the errors in REV1 and the warnings about REV2, except for advice that also applies to REV1.
	Warnings []review.Finding `json:"warnings"`

	Downtimes []review.Downtime `json:"downtimes,omitempty"`
	// Skipped has the same meaning as in FleetValidation.
	Skipped []string `json:"skipped,omitempty"`
	Caveats
}

func newComparison(before, after review.Revision, report review.Report) Comparison {
	c := Comparison{
		From:        before,
		To:          after,
		Nodes:       report.Nodes,
		Changes:     report.DescribeChanges(),
		NotCompared: []string{},
		Refusals:    report.Refusals,
		Errors:      setRevision(after.Name, report.Errors),
		Warnings:    append(setRevision(before.Name, report.EarlierErrors), setRevision(after.Name, report.Warnings)...),
		Downtimes:   report.Downtimes,
		Skipped:     report.Skipped,
		Caveats:     newCaveats(report),
	}
	for _, target := range report.NotCompared {
		if target.IsNode() {
			c.NotCompared = append(c.NotCompared, target.Node.Name)
		}
	}
	return c
}

func (c Comparison) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("From %s\nTo   %s\n", c.From, c.To)
	c.printChanges(w)
	return w.Err
}

func (c Comparison) printChanges(w *terminal.Writer) {
	for _, group := range c.groupAllChanges(describeEffect) {
		w.Printf("\n")
		for _, alike := range groupChanges(group, func(change review.PodChange) string { return change.Reason }) {
			w.Printf("%s %s; %s\n", describeEffect(alike[0]), alike.describeScope(c.Nodes), alike[0].Reason)
		}
		w.Printf("%s", terminal.NewColorizer(w.Out).ColorizeDiff(group.mergeDiffs()))
	}
	c.printSettings(w)
	w.Printf("\n")
	printFindings(w, "", c.Refusals, c.Nodes)
	printFindings(w, "", c.Errors, c.Nodes)
	c.printFindings(w, c.Nodes)
	printFindings(w, "warning: ", c.Warnings, c.Nodes)
	printFindings(w, "", downtimeFindings(c.Downtimes), c.Nodes)
	w.Printf("%s%s\n", describeSkippedNodes(c.Skipped), c.summary())
}

// groupAllChanges groups the changes on the listed nodes, and then those on unlisted nodes. No group has both.
func (c Comparison) groupAllChanges(keyOf func(review.PodChange) string) []changeGroup {
	return append(groupChanges(c.Pods, keyOf), groupChanges(c.Unlisted.Pods, keyOf)...)
}

// mayChange reports whether a Pod, an agent setting or the fleet file changes, or a comparison was impossible.
func (c Comparison) mayChange() bool {
	return len(c.Pods)+len(c.AgentSettings)+len(c.FleetFile)+len(c.NotCompared) > 0 || !c.Unlisted.IsEmpty()
}

// summary returns a one-line summary of the comparison.
func (c Comparison) summary() string {
	text := "No changes."
	switch {
	case len(c.Pods) > 0:
		text = fmt.Sprintf("%d of %s would change. Pods to restart: %d, to start: %d, to stop: %d.",
			c.ChangedNodes, english.Plural(c.Nodes, "node", ""), c.Restarts, c.Starts, c.Stops)
	case len(c.Unblocked) > 0:
		text = "Pods restart where a node has refused an earlier commit that the new overrides allow."
	case len(c.NotCompared)+len(c.Errors) > 0:
		text = "No Pod changes on the nodes that could be compared."
	case !c.Unlisted.IsEmpty(), slices.Contains(c.FleetFile, "overlays"): // A selector may gain or lose unlisted nodes.
		text = "No Pod changes on the listed nodes."
	case len(c.FleetFile)+len(c.AgentSettings) > 0:
		text = "No Pod changes."
	}
	text += c.summarizeSettings()
	if overlays := c.Unlisted.Overlays; len(overlays) > 0 {
		text += " Changed for unlisted nodes: " + describeOverlays(overlays) + "."
	}
	if len(c.FleetFile) > 0 {
		text += " Changed in the fleet file: " + strings.Join(c.FleetFile, ", ") + "."
	}
	if n := len(c.NotCompared); n > 0 {
		text += fmt.Sprintf(" %s (%s) cannot be compared because %s is invalid for them.",
			english.Plural(n, "node", ""), abbreviateList(c.NotCompared), c.From.Name)
	}
	if overlays := c.Unlisted.NotCompared; len(overlays) > 0 {
		text += fmt.Sprintf(" Unlisted nodes with %s cannot be compared because %s is invalid for them.",
			describeOverlays(overlays), c.From.Name)
	}
	if n := len(c.Refusals); n > 0 {
		text += fmt.Sprintf(" %s would be refused.", english.Plural(n, "change", ""))
	}
	if n := len(c.Steps); n > 0 {
		text += fmt.Sprintf(" Barriers require %s on the way.", english.Plural(n, "step", ""))
	}
	if len(c.Irreversible) > 0 {
		text += " This change cannot be undone."
	}
	if refused := c.listRefusedCommits(); len(refused) > 0 {
		text += " It overrides a guard, and lets the refused " + english.PluralWord(len(refused), "commit", "") + " " + abbreviateList(refused) + " through."
	} else if len(c.Overridden) > 0 {
		text += " It overrides a guard."
	}
	if n := len(c.Errors); n > 0 {
		text += fmt.Sprintf(" %s is invalid: %s.", c.To.Name, english.Plural(n, "error", ""))
	}
	return text
}

// listRefusedCommits returns the abbreviated commits that the nodes have refused, and would now apply.
func (c Comparison) listRefusedCommits() (commits []string) {
	for _, u := range c.Unblocked {
		if u.IsRefused && len(c.Refusals) == 0 {
			commits = lists.AppendUnique(commits, sanitize.ShortHash(u.Commit))
		}
	}
	return commits
}

// describeOverlays returns a phrase such as "overlay a" or "overlays a, b".
func describeOverlays(paths []string) string {
	if len(paths) == 1 {
		return "overlay " + paths[0]
	}
	return "overlays " + abbreviateList(paths)
}

func describeEffect(change review.PodChange) string {
	return fmt.Sprintf("%s: Pod %s %s", change.File, change.Pod, change.Effect())
}

// changeGroup holds similar changes to one Pod on different nodes.
type changeGroup []review.PodChange

// groupChanges groups the changes that have the same key, in the order of their first appearance.
func groupChanges(changes []review.PodChange, keyOf func(review.PodChange) string) (groups []changeGroup) {
	indexByKey := map[string]int{}
	for _, change := range changes {
		key := keyOf(change)
		if _, exists := indexByKey[key]; !exists {
			indexByKey[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[indexByKey[key]] = append(groups[indexByKey[key]], change)
	}
	return groups
}

func (g changeGroup) listNodes() (nodes []string) {
	for _, change := range g {
		nodes = append(nodes, change.Nodes...)
	}
	return nodes
}

// listOverlays returns nothing unless the changes are those of unlisted nodes.
func (g changeGroup) listOverlays() (paths []string) {
	for _, change := range g {
		paths = append(paths, change.Overlays...)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// describeScope returns a phrase such as "on node cp-1" or "on unlisted nodes with overlay workers". If totalNodes is zero,
// it never says "all".
func (g changeGroup) describeScope(totalNodes int) string {
	if overlays := g.listOverlays(); len(overlays) > 0 {
		return "on unlisted nodes with " + describeOverlays(overlays)
	}
	return describeNodes(g.listNodes(), totalNodes)
}

// mergeDiffs returns one diff for all nodes of the group. A hunk that only some of them have names those nodes.
func (g changeGroup) mergeDiffs() string {
	var diffs []string
	for _, change := range g {
		diffs = append(diffs, change.Diff)
	}
	return explain.MergeDiffs(diffs, func(indexes []int) string {
		var part changeGroup
		for _, i := range indexes {
			part = append(part, g[i])
		}
		return part.describeScope(0)
	})
}
