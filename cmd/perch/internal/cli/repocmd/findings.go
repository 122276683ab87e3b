package repocmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

// Caveats holds the findings about a change that deserve a reviewer's attention, although the nodes would accept it.
type Caveats struct {
	// Steps lists the commits that barriers make the nodes run on their way.
	Steps []review.Step `json:"steps,omitempty"`
	// Irreversible lists the parts of the change that a revert does not undo.
	Irreversible []review.Finding `json:"irreversible,omitempty"`
	// Overridden lists the refusals that an override suppresses, and the other overrides that the change adds.
	Overridden []review.Finding `json:"overridden,omitempty"`
	// Unblocked lists the earlier commits that the new overrides let through, or may.
	Unblocked []review.Unblocked `json:"unblocked,omitempty"`
}

func newCaveats(report review.Report) Caveats {
	return Caveats{Steps: report.Steps, Irreversible: report.Irreversible, Overridden: report.Overridden, Unblocked: report.Unblocked}
}

func (c Caveats) printFindings(w *terminal.Writer, totalNodes int) {
	printFindings(w, "", c.describeSteps(), totalNodes)
	printFindings(w, "cannot be undone: ", c.Irreversible, totalNodes)
	printFindings(w, "", c.Overridden, totalNodes)
}

// describeSteps converts the steps to findings for printing.
func (c Caveats) describeSteps() (list []review.Finding) {
	for i, step := range c.Steps {
		message := fmt.Sprintf("step %d: all nodes run %.12s (%s) before the barrier %.12s", i+1, step.Commit, step.Subject, step.Barrier)
		list = append(list, review.Finding{Message: message})
	}
	return list
}

// printFindings prints each finding, followed by the nodes and overlays that it affects.
func printFindings(w *terminal.Writer, prefix string, list []review.Finding, totalNodes int) {
	for _, f := range list {
		w.Printf("%s%s\n", prefix, f)
		if scope := describeScope(f, totalNodes); scope != "" {
			w.Printf("    %s\n", scope)
		}
	}
}

// printWarnings prints the warnings, but only counts those that the revision since already has. It returns their
// number for a summary.
func printWarnings(w *terminal.Writer, warnings []review.Finding, since string, totalNodes int) string {
	shown := slices.DeleteFunc(slices.Clone(warnings), func(f review.Finding) bool { return f.IsKnown })
	printFindings(w, "warning: ", shown, totalNodes)
	known := len(warnings) - len(shown)
	if known == 0 {
		return english.Plural(len(shown), "warning", "")
	}
	w.Printf("not shown: %s that %s already has; run without --since to see all warnings\n", english.Plural(known, "warning", ""), since)
	return fmt.Sprintf("%s (%d not shown)", english.Plural(len(warnings), "warning", ""), known)
}

// setRevision sets the revision of each finding and returns the list.
func setRevision(revision string, list []review.Finding) []review.Finding {
	for i := range list {
		list[i].Revision = revision
	}
	return list
}

// downtimeFindings converts downtimes to findings for printing.
func downtimeFindings(all []review.Downtime) []review.Finding {
	var list []review.Finding
	for _, d := range all {
		list = append(list, review.Finding{Pod: d.Pod, Nodes: d.Nodes, Message: "while it restarts, " + d.String()})
	}
	return list
}

// describeSkippedNodes returns a line about the skipped workers, or an empty string if there are none.
func describeSkippedNodes(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("skipped %s without an overlay or without variables: %s\n", english.Plural(len(names), "worker", ""), abbreviateList(names))
}

// describeScope describes the affected overlays and nodes. It returns "" if there are none.
func describeScope(f review.Finding, totalNodes int) string {
	switch {
	case len(f.Nodes) > 0 && len(f.Overlays) > 0:
		return fmt.Sprintf("in %s, %s", formatNamedList("overlay", f.Overlays), describeNodes(f.Nodes, totalNodes))
	case len(f.Nodes) > 0:
		return describeNodes(f.Nodes, totalNodes)
	case len(f.Overlays) > 0 && totalNodes == 0:
		return "in " + formatNamedList("overlay", f.Overlays)
	case len(f.Overlays) > 0:
		return fmt.Sprintf("in %s, which no node uses", formatNamedList("overlay", f.Overlays))
	}
	return ""
}

// maxListedNames limits the node or overlay names in text output. JSON output lists all of them.
const maxListedNames = 5

func formatNamedList(kind string, names []string) string {
	if len(names) == 1 {
		return kind + " " + names[0]
	}
	return fmt.Sprintf("%d %ss: %s", len(names), kind, abbreviateList(names))
}

func abbreviateList(names []string) string {
	if len(names) > maxListedNames {
		return strings.Join(names[:maxListedNames-1], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// describeNodes returns a phrase such as "on node cp-1" or "on all 9 nodes".
func describeNodes(names []string, totalNodes int) string {
	if len(names) == totalNodes && totalNodes > maxListedNames {
		return fmt.Sprintf("on all %d nodes", totalNodes)
	}
	return "on " + formatNamedList("node", names)
}
