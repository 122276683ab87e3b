package checks

import (
	"context"
	"errors"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// checkRehearsal only warns, because the node still follows its peers, and applies repairs.
func checkRehearsal(_ context.Context, n *Node) Result {
	switch {
	case !*n.Config.Health.Rehearse:
		return skip("health.rehearse is false")
	case len(n.listControlPlanePods()) == 0:
		return skip("this node runs no control plane")
	case errors.Is(n.roomErr, temppod.ErrNodeFull):
		return warn("this node is too small to rehearse, so a change of the control plane's flags or files will wait; "+n.roomErr.Error(),
			"free up memory or Pods, or let a larger control plane node go first; a waiting commit prints its override")
	case n.live == nil, n.roomErr != nil:
		return skip("requires a kubelet that answers")
	default:
		return pass("the node has room for a temporary control plane")
	}
}

func (n *Node) listControlPlanePods() render.Manifests {
	return slices.DeleteFunc(slices.Clone(n.installed), func(m render.Manifest) bool {
		return len(temppod.ListComponents(m.Pod)) == 0
	})
}
