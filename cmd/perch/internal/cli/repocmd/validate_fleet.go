package repocmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/render"
)

// FleetValidation is the output of perch validate with an inventory.
type FleetValidation struct {
	Valid bool `json:"valid"`
	Nodes int  `json:"nodes"`
	// Revisions is the number of distinct manifest sets.
	Revisions int `json:"revisions"`
	// Pods is the total number of Pods across all nodes.
	Pods   int       `json:"pods"`
	Errors []finding `json:"errors"`
	// Refusals lists the changes since the --since revision that the nodes would refuse.
	Refusals []finding `json:"refusals"`
	Warnings []finding `json:"warnings"`

	// Skipped lists the workers in kubectl output that do not appear to run perch. They are not counted in Nodes.
	Skipped []string `json:"skipped,omitempty"`
	// Groups lists the rollout groups in order. It is empty if the fleet file defines no rollout.
	Groups []fleetGroup `json:"groups,omitempty"`
	// Downtimes has the same meaning as in Validation.
	Downtimes []sharedDowntime `json:"downtimes,omitempty"`
}

// validateFleet validates tree for every node of an inventory. If before is set, it also checks the changes since that
// revision.
func validateFleet(ctx context.Context, tree fs.FS, before revisionTree, flags inventoryFlags, kubelet kubeletVersion, progress io.Writer) (v FleetValidation, err error) {
	s, err := openFleet(tree, render.NewBatch(tree))
	if err != nil {
		return v, err
	}
	old := &renderedFleet{}
	if before.tree != nil {
		if old, err = openFleet(before.tree, s.batch.Beside(before.tree)); err != nil {
			return v, fmt.Errorf("--since: %w", err)
		}
	}
	selected, err := flags.selectNodes(ctx, old, s)
	if err != nil {
		return v, err
	}
	nodes := selected.nodes
	meter := terminal.NewMeter(progress, "checked %d of %d nodes", len(nodes))
	defer meter.Clear()
	if err := s.renderNodes(ctx, nodes, nil, flags.samples, meter.Step); err != nil {
		return v, err
	}
	if err := scaffold.CheckBase(tree); err != nil {
		s.errors.addError("", err)
	}
	errByDigest := map[string]error{} // Results are cached because many nodes have the same manifests.
	for _, node := range nodes {
		set := s.sets[node.Name]
		if _, isCached := errByDigest[set.Digest()]; !isCached {
			errByDigest[set.Digest()] = cmp.Or(kubelet.checkPods(set), scaffold.CheckPods(tree, set))
		}
		if err := errByDigest[set.Digest()]; err != nil {
			s.errors.addError(node.Name, err)
		}
	}
	sets := map[string]render.Manifests{}
	for _, set := range s.sets {
		for _, m := range set {
			sets[m.Overlay] = append(sets[m.Overlay], m)
		}
	}
	(&unmatchedChecker{tree: tree}).collectWarnings(s.fleet, sets, &s.warnings)
	v = FleetValidation{Nodes: len(nodes), Errors: s.errors.list(), Warnings: append(s.warnings.list(), collectGuardWarningsByNode(nodes, s)...)}
	if v.Groups, err = assignGroups(s.fleet, nodes); err != nil {
		return v, err
	}
	v.Skipped = selected.skipped
	v.Warnings = append(v.Warnings, collectGracefulWarningsByNode(nodes, s.sets)...)
	v.Warnings = append(v.Warnings, selected.warnings...)
	v.Refusals = []finding{}
	if before.tree != nil {
		if err := old.renderNodes(ctx, nodes, findAddedNodes(old, s), flags.samples, func() {}); err != nil {
			return v, fmt.Errorf("--since: %w", err)
		}
		v.Warnings = append(v.Warnings, warnUncheckedNodes(before.Revision, nodes, old, s)...)
		v.Refusals = findRefusals(nodes, old, s, kubelet)
	}
	for _, node := range nodes {
		v.Downtimes = addDowntimes(v.Downtimes, node.Name, estimateDowntimes(old.sets, node.Name, s.sets[node.Name]))
	}
	v.Valid = len(v.Errors)+len(v.Refusals) == 0
	v.Revisions, v.Pods = s.countRevisionsAndPods()
	return v, nil
}

func (v FleetValidation) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	printFindings(w, "", v.Errors, v.Nodes)
	printFindings(w, "", v.Refusals, v.Nodes)
	printFindings(w, "warning: ", v.Warnings, v.Nodes)
	printFindings(w, "", downtimeFindings(v.Downtimes), v.Nodes)
	for _, g := range v.Groups {
		names := ""
		if len(g.Nodes) > 0 {
			names = ": " + abbreviateList(g.Nodes)
		}
		w.Printf("group %s: %s, %d at once%s\n", g.Name, terminal.FormatCount(len(g.Nodes), "node"), g.MaxConcurrent, names)
	}
	w.Printf("%s", describeSkippedNodes(v.Skipped))
	result := "valid"
	if !v.Valid {
		result = "invalid, " + terminal.FormatCount(len(v.Errors)+len(v.Refusals), "error")
	}
	w.Printf("%s: %s, %s, %s, %s\n", result, terminal.FormatCount(v.Nodes, "node"), terminal.FormatCount(v.Revisions, "distinct revision"),
		terminal.FormatCount(v.Pods, "Pod"), terminal.FormatCount(len(v.Warnings), "warning"))
	return w.Err
}

// printFindings prints each finding, followed by the nodes and overlays that it affects.
func printFindings(w *terminal.Writer, prefix string, list []finding, totalNodes int) {
	for _, f := range list {
		w.Printf("%s%s\n", prefix, f)
		if scope := f.describeScope(totalNodes); scope != "" {
			w.Printf("    %s\n", scope)
		}
	}
}
