package repocmd

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// collectGracefulWarningsByNode returns the settings that expose restarts to clients, with the nodes that have them.
func collectGracefulWarningsByNode(nodes []nodeselect.Node, sets map[string]render.Manifests) []finding {
	var pods [][]*corev1.Pod
	for _, node := range nodes {
		pods = append(pods, scaffold.RunningPods(sets[node.Name]))
	}
	topology := controlplane.InferTopology(pods)
	var found findingSet
	for i, node := range nodes {
		for _, problem := range controlplane.CheckGracefulSettings(pods[i], topology) {
			warning := found.getOrAdd(problem.Pod+problem.Message+problem.Fix, newSettingFinding(problem))
			warning.Nodes = append(warning.Nodes, node.Name)
		}
	}
	return found.list()
}

// collectGracefulWarningsByOverlay is like collectGracefulWarningsByNode, but needs no inventory. It counts only the nodes that
// the fleet file names, and treats each overlay as the complete set of their manifests.
func collectGracefulWarningsByOverlay(fleet nodeselect.Fleet, sets map[string]render.Manifests) []finding {
	var pods [][]*corev1.Pod
	for _, overlay := range fleet.Overlays {
		for _, name := range overlay.NodeNames {
			if !strings.ContainsAny(name, `*?[\`) {
				pods = append(pods, scaffold.RunningPods(sets[overlay.Path]))
			}
		}
	}
	topology := controlplane.InferTopology(pods)
	var found findingSet
	for _, overlay := range fleet.Overlays {
		for _, problem := range controlplane.CheckGracefulSettings(scaffold.RunningPods(sets[overlay.Path]), topology) {
			found.add("", overlay.Path, newSettingFinding(problem))
		}
	}
	return found.list()
}

func newSettingFinding(problem controlplane.SettingProblem) finding {
	return finding{Pod: problem.Pod, Message: problem.Message + "; " + problem.Fix}
}
