package podcheck

import (
	"maps"
	"runtime"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// FindAPIDependentField returns the Pod field that requires node labels which are available only from the API server,
// or an empty string if there is none. labels holds the kubelet's --node-labels.
//
// When a node boots without an API server, the kubelet admits static Pods based on the labels that it sets itself
// (pkg/kubelet/kubelet_node_status.go, initialNode). It does not retry a Pod that it has rejected.
func FindAPIDependentField(pod *corev1.Pod, nodeName string, labels map[string]string) string {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: nodeName, Labels: map[string]string{
		corev1.LabelHostname: nodeName, corev1.LabelOSStable: runtime.GOOS, corev1.LabelArchStable: runtime.GOARCH,
		"beta.kubernetes.io/os": runtime.GOOS, "beta.kubernetes.io/arch": runtime.GOARCH,
	}}}
	maps.Copy(node.Labels, labels)
	matches := func(spec corev1.PodSpec) bool {
		ok, err := nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: spec}).Match(node)
		return ok && err == nil
	}
	switch {
	case !matches(corev1.PodSpec{NodeSelector: pod.Spec.NodeSelector}):
		return "spec.nodeSelector"
	case !matches(corev1.PodSpec{Affinity: pod.Spec.Affinity}):
		return "spec.affinity.nodeAffinity"
	}
	return ""
}
