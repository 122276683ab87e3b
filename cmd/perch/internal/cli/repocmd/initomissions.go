package repocmd

import (
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
)

// printOmissions names what the repository has for the node and the node runs without, and how to restore it.
func (r Initialised) printOmissions(w *terminal.Writer) {
	var lines []string
	for _, part := range []struct {
		kind  string
		items []string
	}{
		{"flags", r.LostFlags},
		{"values of flags", r.ChangedFlags},
		{"volumes", r.LostVolumes},
		{"variables", r.LostVariables},
		{"containers", r.LostContainers},
	} {
		if len(part.items) > 0 {
			lines = append(lines, part.kind+": "+strings.Join(part.items, ", "))
		}
	}
	if len(lines) == 0 {
		return
	}
	w.Printf("\nWarning: node %s runs without these parts of the repository:\n\n  %s\n\n", r.Node, strings.Join(lines, "\n  "))
	for _, file := range r.OmissionPatches {
		w.Printf("To restore what %s removes, delete that file and its entry in the kustomization. The Pod restarts for that.\n", file)
	}
	w.Printf("Review the patches in %s before you push. kubeadm writes only what its ClusterConfiguration has; to print the fields for that:\n\n", r.Overlay)
	w.Printf("  perch render %s --node %s -o kubeadm\n", r.Folder, r.Node)
}
