package parity

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/helper"
	_ "k8s.io/kubernetes/pkg/apis/core/install" // the types and their defaults
	corev1conversion "k8s.io/kubernetes/pkg/apis/core/v1"
	kubetypes "k8s.io/kubernetes/pkg/kubelet/types"
)

// fullName is a Pod's namespace and name as the kubelet of our node calls it.
func fullName(pod *corev1.Pod) string { return pod.Namespace + "/" + pod.Name + "-" + node }

// asKubelet makes of a Pod as its manifest says it what the kubelet makes of it (pkg/kubelet/config/common.go, applyDefaults),
// except for what it adds of its own: see withoutKubelets.
func asKubelet(t *testing.T, pod *corev1.Pod) *corev1.Pod {
	t.Helper()
	versioned := pod.DeepCopy()
	legacyscheme.Scheme.Default(versioned)
	internal := new(core.Pod)
	if err := corev1conversion.Convert_v1_Pod_To_core_Pod(versioned, internal, nil); err != nil {
		t.Fatal(err)
	}
	internal.Name += "-" + node
	internal.Spec.NodeName = node
	internal.Status.Phase = core.PodPending
	helper.AddOrUpdateTolerationInPod(internal, &core.Toleration{Operator: "Exists", Effect: core.TaintEffectNoExecute})
	out := new(corev1.Pod)
	if err := corev1conversion.Convert_core_Pod_To_v1_Pod(internal, out, nil); err != nil {
		t.Fatal(err)
	}
	return out
}

// withoutKubelets takes off what the kubelet derives from a whole file: the UID and its own annotations.
func withoutKubelets(found *corev1.Pod) *corev1.Pod {
	pod := found.DeepCopy()
	pod.UID = ""
	maps.DeleteFunc(pod.Annotations, func(key, _ string) bool {
		return key == kubetypes.ConfigHashAnnotationKey || key == kubetypes.ConfigSourceAnnotationKey || key == kubetypes.ConfigFirstSeenAnnotationKey
	})
	return pod
}
