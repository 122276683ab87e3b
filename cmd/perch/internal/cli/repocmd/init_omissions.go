package repocmd

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// printDifferences lists the parts that only some nodes have. In a new repository, no node is more correct than another.
func (results initResults) printDifferences(w *terminal.Writer) {
	nodes := map[string]render.Manifests{}
	for _, r := range results {
		nodes[r.Node] = r.manifests
	}
	differences := scaffold.FindDifferences(nodes)
	if len(differences) == 0 {
		return
	}
	w.Printf("\nWarning: only some nodes have these flags or other parts of a Pod:\n\n")
	for _, d := range differences {
		w.Printf("  %s: on %s, but not on %s\n", d.Part, strings.Join(d.With, ", "), strings.Join(d.Without, ", "))
	}
	w.Printf("\nThe repository keeps these differences. To end one, edit the nodes' variables in %s, or their patches in overlays/,\n"+
		"once all nodes run perch. This restarts the Pod.\n", nodeselect.File)
}

// printForcedClusters warns about each member that has kept --force-new-cluster after a recovery.
func (results initResults) printForcedClusters(w *terminal.Writer) {
	for _, r := range results {
		for _, advice := range guard.ForcedClusterWarnings(r.manifests) {
			w.Printf("\nWarning: on node %s, %s.\nOnce all nodes run perch, %s.\n", r.Node, advice.Problem, advice.Fix)
		}
	}
}

// printOmissions lists the items that are in the repository but missing on the node, and explains how to restore them.
func (r InitResult) printOmissions(w *terminal.Writer) {
	flags := slices.DeleteFunc(slices.Clone(r.LostFlags), func(flag string) bool { return flag == scaffold.ForcedClusterFlag })
	variables := slices.DeleteFunc(slices.Clone(r.ReplacingVariables), func(key string) bool {
		return strings.Contains(key, "ForceNewCluster")
	})
	var lines []string
	for _, part := range []struct {
		kind  string
		items []string
	}{
		{"flags", flags},
		{"flag values", r.ChangedFlags},
		{"volumes", r.LostVolumes},
		{"variables", r.LostVariables},
		{"containers", r.LostContainers},
	} {
		if len(part.items) > 0 {
			lines = append(lines, part.kind+": "+strings.Join(part.items, ", "))
		}
	}
	if len(lines) == 0 && len(r.DetachedObjects) == 0 {
		return
	}
	w.Printf("\nWarning: node %s runs without these parts of the repository:\n\n  %s\n\n", r.Node, strings.Join(lines, "\n  "))
	if len(r.DetachedObjects) > 0 {
		w.Printf("Edits of these objects will not reach the node until you restore them: %s.\n", strings.Join(r.DetachedObjects, ", "))
	}
	if len(variables) > 0 {
		w.Printf("To restore the repository's values, set these variables of the node in %s to the values in their comments: %s. This restarts the Pod.\n",
			nodeselect.File, strings.Join(variables, ", "))
	}
	for _, file := range r.OmissionPatches {
		w.Printf("To restore the items that %s removes, delete that file and its entry in the kustomization. This restarts the Pod.\n", file)
	}
	w.Printf("Review the changes before you push. kubeadm keeps only the settings in its ClusterConfiguration. To print the fields to add, run:\n\n")
	w.Printf("  perch render %s --node %s -o kubeadm\n", r.Dir, r.Node)
}
