package fleetview

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
)

// Kubelets lists the nodes whose kubelets have one version, whether or not they run perch.
type Kubelets struct {
	Version string   `json:"version"`
	Nodes   []string `json:"nodes"`
	// BlocksNextMinor is true if the version skew policy forbids the next minor version of the control plane beside these kubelets.
	BlocksNextMinor bool `json:"blocksNextMinor,omitempty"`
}

// groupKubelets returns the kubelets by version, oldest first. It returns nil if all have the version of the control plane.
func groupKubelets(versionByNode map[string]string, controlPlane *guard.Kubernetes) (groups []Kubelets) {
	if controlPlane == nil {
		return nil
	}
	differs := false
	for _, node := range slices.SortedFunc(maps.Keys(versionByNode), rule.CompareNames) {
		parsed, err := version.ParseGeneric(versionByNode[node])
		if err != nil {
			continue // The kubelet has not reported yet.
		}
		differs = differs || !parsed.EqualTo(version.MustParseGeneric(controlPlane.Version))
		i := slices.IndexFunc(groups, func(group Kubelets) bool { return group.Version == parsed.String() })
		if i < 0 {
			i = len(groups)
			groups = append(groups, Kubelets{Version: parsed.String(), BlocksNextMinor: parsed.Minor()+guard.MaxKubeletLag <= controlPlane.EffectiveVersion().Minor()})
		}
		groups[i].Nodes = append(groups[i].Nodes, node)
	}
	if !differs {
		return nil
	}
	slices.SortFunc(groups, func(a, b Kubelets) int {
		return compareVersions(version.MustParseGeneric(a.Version), version.MustParseGeneric(b.Version))
	})
	return groups
}
