package podcheck

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// These annotations are reserved for the kubelet and perch.
const (
	kubeletAnnotationPrefix = "kubernetes.io/config."
	digestAnnotation        = "perch/digest"
	attemptAnnotation       = "perch/attempt"
)

// validateStrictRules reports settings that the kubelet accepts but perch rejects, because the running Pod would differ
// from the reviewed one or could not be identified later.
func validateStrictRules(pod *core.Pod, doc strictyaml.Document, nodeName string) (problems strictyaml.Problems) {
	add := problems.Add
	if pod.Name == "" && pod.GenerateName == "" {
		add("metadata.name", "is required: the kubelet rejects a static Pod without a name")
	}
	if pod.GenerateName != "" {
		add("metadata.generateName", "is not supported: the kubelet does not generate names; set metadata.name")
	}
	if pod.Namespace == "" {
		add("metadata.namespace", "is required: the kubelet would silently use \"default\"")
	}
	if pod.UID != "" {
		add("metadata.uid", "must not be set: the kubelet derives it from the content, and a fixed UID would prevent a changed Pod from restarting")
	}
	if doc.Line("metadata.deletionTimestamp") > 0 && pod.DeletionTimestamp != nil {
		add("metadata.deletionTimestamp", "must not be set: the kubelet would treat the Pod as terminating")
	}
	for _, key := range slices.Sorted(maps.Keys(pod.Annotations)) {
		field := "metadata.annotations[" + key + "]"
		switch {
		case strings.HasPrefix(key, kubeletAnnotationPrefix):
			add(field, "must not be set: the kubelet manages it and relies on its value")
		case key == digestAnnotation || key == attemptAnnotation:
			add(field, "must not be set: it is managed by perch")
		}
	}
	if podNode := pod.Spec.NodeName; podNode != "" && podNode != nodeName {
		add("spec.nodeName", "is %q, but this node is %q: the kubelet would silently run the Pod here", podNode, nodeName)
	}
	return problems
}
