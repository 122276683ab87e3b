package review

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubeletapis "k8s.io/kubelet/pkg/apis"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// Nodes refuse a Pod that requires a label which their kubelet does not set itself. The repository does not reveal the
// kubelet's --node-labels, so such a refusal is certain only for a label that no kubelet may set.

func hasNodeAffinity(m render.Manifest) bool {
	return len(m.Pod.Spec.NodeSelector) > 0 || len(listRequiredTerms(m.Pod)) > 0
}

// dependsOnKubeletLabels reports whether an objection concerns labels that a node's kubelet may have.
func dependsOnKubeletLabels(o guard.Objection, set render.Manifests) bool {
	return o.Rule == guard.NodeAffinity && slices.ContainsFunc(set, func(m render.Manifest) bool {
		switch o.Of {
		case o.Rule.FormatSubject(m, "spec.nodeSelector"):
			return !slices.ContainsFunc(slices.Collect(maps.Keys(m.Pod.Spec.NodeSelector)), isReservedLabel)
		case o.Rule.FormatSubject(m, "spec.affinity.nodeAffinity"):
			return slices.ContainsFunc(listRequiredTerms(m.Pod), canKubeletSatisfy)
		default:
			return false
		}
	})
}

func listRequiredTerms(pod *corev1.Pod) []corev1.NodeSelectorTerm {
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.NodeAffinity == nil || affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return nil
	}
	return affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms
}

func canKubeletSatisfy(term corev1.NodeSelectorTerm) bool {
	return !slices.ContainsFunc(term.MatchExpressions, func(r corev1.NodeSelectorRequirement) bool {
		requiresLabel := r.Operator != corev1.NodeSelectorOpNotIn && r.Operator != corev1.NodeSelectorOpDoesNotExist
		return requiresLabel && isReservedLabel(r.Key)
	})
}

// isReservedLabel reports whether the kubelet rejects a key in --node-labels (cmd/kubelet/app/options/options.go,
// ValidateKubeletFlags).
func isReservedLabel(key string) bool {
	namespace, _, hasNamespace := strings.Cut(key, "/")
	isKubernetes := strings.HasSuffix("."+namespace, ".kubernetes.io") || strings.HasSuffix("."+namespace, ".k8s.io")
	return hasNamespace && isKubernetes && !kubeletapis.IsKubeletLabel(key)
}
