package repocmd

import (
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/nodeselect"
)

// printOmissions lists the items that are in the repository but missing on the node, and explains how to restore them.
func (r InitResult) printOmissions(w *terminal.Writer) {
	var lines []string
	for _, part := range []struct {
		kind  string
		items []string
	}{
		{"flags", r.LostFlags},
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
	if len(r.ReplacingVariables) > 0 {
		w.Printf("To restore the repository's values, set these variables of the node in %s to the values in their comments: %s. This restarts the Pod.\n",
			nodeselect.File, strings.Join(r.ReplacingVariables, ", "))
	}
	for _, file := range r.OmissionPatches {
		w.Printf("To restore the items that %s removes, delete that file and its entry in the kustomization. This restarts the Pod.\n", file)
	}
	w.Printf("Review the changes before you push. kubeadm keeps only the settings in its ClusterConfiguration. To print the fields to add, run:\n\n")
	w.Printf("  perch render %s --node %s -o kubeadm\n", r.Dir, r.Node)
}
