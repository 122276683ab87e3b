package repocmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/inventory"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/render"
)

// FleetValidation is what validate prints with an inventory.
type FleetValidation struct {
	Valid     bool      `json:"valid"`
	Nodes     int       `json:"nodes"`
	Revisions int       `json:"revisions"` // different sets that nodes get
	Pods      int       `json:"pods"`      // on all nodes
	Errors    []finding `json:"errors"`
	Refusals  []finding `json:"refusals"` // changes since another revision that the nodes would refuse
	Warnings  []finding `json:"warnings"`

	Groups    []fleetGroup    `json:"groups,omitempty"`    // in which they change, in order; none without a rollout
	Downtimes []nodesDowntime `json:"downtimes,omitempty"` // as in Validation
}

// validateFleet checks a tree for every node of an inventory. If before has a tree, it also checks the change from there.
func validateFleet(ctx context.Context, tree fs.FS, before side, path string, kubelet kubeletVersion, says io.Writer) (v FleetValidation, err error) {
	nodes, err := inventory.Load(path)
	if err != nil {
		return v, err
	}
	m := terminal.NewMeter(says, "checked %d of %d nodes", len(nodes))
	defer m.Clear()
	s, err := surveyFleet(ctx, tree, render.NewBatch(tree), nodes, m.Step)
	if err != nil {
		return v, err
	}
	if err := scaffold.CheckBase(tree); err != nil {
		s.errors.addError("", err)
	}
	refused := map[string]error{} // by digest: many nodes have the same set
	for _, node := range nodes {
		set := s.sets[node.Name]
		if _, known := refused[set.Digest()]; !known {
			refused[set.Digest()] = cmp.Or(kubelet.refuses(set), scaffold.CheckPods(tree, set))
		}
		if err := refused[set.Digest()]; err != nil {
			s.errors.addError(node.Name, err)
		}
	}
	sets := map[string]render.Manifests{}
	for _, set := range s.sets {
		for _, m := range set {
			sets[m.Overlay] = append(sets[m.Overlay], m)
		}
	}
	(&unmatched{tree: tree}).warn(s.fleet, sets, &s.unused)
	v = FleetValidation{Nodes: len(nodes), Errors: s.errors.list(), Warnings: append(s.unused.list(), guardWarningsByNode(nodes, s)...)}
	if v.Groups, err = groupsIn(s.fleet, nodes); err != nil {
		return v, err
	}
	old := &survey{}
	if v.Refusals = []finding{}; before.tree != nil {
		old, err = surveyFleet(ctx, before.tree, render.NewBatch(before.tree), nodes, func() {})
		if err != nil {
			return v, fmt.Errorf("--since: %w", err)
		}
		v.Warnings = append(v.Warnings, unchecked(before.Revision, nodes, old, s)...)
		v.Refusals = refusals(nodes, old, s, kubelet)
	}
	for _, node := range nodes {
		v.Downtimes = addDowntimes(v.Downtimes, node.Name, downtimesSince(old.sets, node.Name, s.sets[node.Name]))
	}
	v.Valid = len(v.Errors)+len(v.Refusals) == 0
	v.Revisions, v.Pods = s.tally()
	return v, nil
}

func (v FleetValidation) text(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	printFindings(w, "", v.Errors, v.Nodes)
	printFindings(w, "", v.Refusals, v.Nodes)
	printFindings(w, "warning: ", v.Warnings, v.Nodes)
	printFindings(w, "", downtimeFindings(v.Downtimes), v.Nodes)
	for _, g := range v.Groups {
		names := ""
		if len(g.Nodes) > 0 {
			names = ": " + firstFew(g.Nodes)
		}
		w.Printf("group %s: %s, %d at once%s\n", g.Name, terminal.Plural(len(g.Nodes), "node"), g.AtOnce, names)
	}
	result := "valid"
	if !v.Valid {
		result = "invalid, " + terminal.Plural(len(v.Errors)+len(v.Refusals), "error")
	}
	w.Printf("%s: %s, %s, %s, %s\n", result, terminal.Plural(v.Nodes, "node"), terminal.Plural(v.Revisions, "distinct revision"), terminal.Plural(v.Pods, "Pod"), terminal.Plural(len(v.Warnings), "warning"))
	return w.Err
}

// printFindings prints each finding with its nodes.
func printFindings(w *terminal.Writer, before string, list []finding, nodes int) {
	for _, f := range list {
		w.Printf("%s%s\n", before, f)
		if where := f.where(nodes); where != "" {
			w.Printf("    %s\n", where)
		}
	}
}
