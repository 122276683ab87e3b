package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

const coordinationAdvice = "set kubernetes.kubeconfig in the agent's configuration to use rollout slots, or set kubernetes.coordination: none to change without waiting for other nodes"

// Warnings reports a control-plane node that changes without rollout slots, and peers that are gone. It calls Observe first.
func (t *Tracker) Warnings(ctx context.Context, inPlace render.Manifests) []state.Warning {
	if findPod(inPlace, controlplane.APIServer) == nil {
		return nil
	}
	t.Observe(ctx, inPlace)
	var warnings []state.Warning
	if problem := t.describeMissingCoordination(inPlace); problem != "" {
		warnings = append(warnings, state.Warning{Kind: state.WarningCoordination, Message: problem + "; " + coordinationAdvice})
	}
	for _, p := range t.record.Peers {
		if p.isGone() {
			warnings = append(warnings, state.Warning{Kind: state.WarningPeers,
				Message: describeGone(p.Name) + ", so this node restarts its own API server without waiting for it; repair that node, or remove its etcd member"})
		}
	}
	return warnings
}

// describeMissingCoordination returns the risk that a node runs without rollout slots. It is empty if nothing suggests that the control plane has other
// nodes.
func (t *Tracker) describeMissingCoordination(inPlace render.Manifests) string {
	if t.config.HasSlots {
		return ""
	}
	if len(t.record.Peers) > 0 {
		return "this node is one of several control-plane nodes and has no coordination: the API servers restart one at a time, but a bad commit reaches every node"
	}
	if t.discoveryErr == nil {
		return ""
	}
	needsEvidence := errors.Is(t.discoveryErr, errEtcdNotAsked) || errors.Is(t.discoveryErr, errEtcdDown)
	if needsEvidence && !namesOtherMembers(inPlace) {
		return ""
	}
	return fmt.Sprintf("this node has no coordination and cannot find the other control-plane nodes (%v), so one push can restart all API servers at once", t.discoveryErr)
}

// namesOtherMembers reports whether the flags of the local etcd show that its cluster has more members. The flags of the first member never do.
func namesOtherMembers(inPlace render.Manifests) bool {
	member, runs := controlplane.Find(findPod(inPlace, controlplane.Etcd), controlplane.Etcd)
	return runs && (len(member.List("initial-cluster")) > 1 || member.Get("initial-cluster-state") == "existing")
}

func describeGone(names ...string) string {
	return fmt.Sprintf("the API server of %s has not been ready for %.0f minutes", strings.Join(names, " and of "), GoneAfter.Minutes())
}
