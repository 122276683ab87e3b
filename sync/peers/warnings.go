package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const coordinationAdvice = "set kubernetes.identity: kubelet in the agent configuration and run `perch fleet enroll` to use rollout slots, or set kubernetes.coordination: none to apply changes without waiting for other nodes"

// Warnings returns warnings for a control-plane node that does not use rollout slots, and for peers that have exceeded
// UnreadyTimeout. It calls Observe first.
func (t *Tracker) Warnings(ctx context.Context, installed []*corev1.Pod) []state.Warning {
	if findPod(installed, controlplane.APIServer) == nil {
		return nil
	}
	t.Observe(ctx, installed)
	var warnings []state.Warning
	if problem, detail := t.describeMissingCoordination(installed); problem != "" {
		warnings = state.NewWarnings(state.WarningCoordination, lifecycle.Advice{Problem: problem, Detail: detail, Fix: coordinationAdvice})
	}
	fix := "repair that node, or remove its etcd member"
	if t.record.Nodes != nil {
		fix = "repair that node, or delete its Node"
	}
	effect := ", so this node restarts its own API server without waiting for it"
	if len(t.record.listLostPeers()) > 0 {
		effect = ", and no other peer is ready, so this node holds back changes of its own API server while that works"
	}
	for _, p := range t.record.Peers {
		if p.isGone() {
			warnings = append(warnings, state.NewWarnings(state.WarningPeers, lifecycle.Advice{
				Problem: describeGone(p.Name) + effect,
				Fix:     fix,
			})...)
		}
	}
	return warnings
}

// describeMissingCoordination describes the risk of running without rollout slots. It returns "" if there is no sign of
// other control-plane nodes.
func (t *Tracker) describeMissingCoordination(installed []*corev1.Pod) (problem, detail string) {
	if t.config.HasSlots {
		return "", ""
	}
	if len(t.record.Peers) > 0 {
		return "this node is one of several control-plane nodes and has no coordination", "the API servers restart one at a time, but a bad commit reaches every node"
	}
	if t.discoveryErr == nil {
		return "", ""
	}
	needsEvidence := errors.Is(t.discoveryErr, errEtcdChecksDisabled) || errors.Is(t.discoveryErr, errEtcdDown)
	if needsEvidence && !hasOtherMembersInFlags(installed) {
		return "", ""
	}
	return "this node has no coordination and cannot find the other control-plane nodes, so one push can restart all API servers at once", t.discoveryErr.Error()
}

// hasOtherMembersInFlags reports whether the flags of the local etcd show that its cluster has other members. The flags
// of the first member never do.
func hasOtherMembersInFlags(installed []*corev1.Pod) bool {
	member, runs := controlplane.Find(findPod(installed, controlplane.Etcd), controlplane.Etcd)
	return runs && (len(member.List("initial-cluster")) > 1 || member.RequiresExistingCluster())
}

func describeGone(names ...string) string {
	return fmt.Sprintf("the API server of %s has not been ready for %.0f minutes", strings.Join(names, " and of "), UnreadyTimeout.Minutes())
}
