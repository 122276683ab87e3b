package podcheck

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/helper"
	"k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/kubernetes/pkg/capabilities"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// validateAsKubelet runs the kubelet's validation on a decoded and defaulted Pod (pkg/kubelet/config/common.go,
// starting at applyDefaults) and returns all problems. If withConfigMaps is true, it allows the same references as
// CheckWithConfigMaps. A nil version selects the latest kubelet.
func validateAsKubelet(pod *core.Pod, nodeName string, withConfigMaps bool, v *version.Version) strictyaml.Problems {
	if pod.Name == "" {
		// validateStrictRules reports the missing name. The kubelet also stops here.
		return nil
	}
	// Every kubelet allows privileged containers (cmd/kubelet/app/server.go). Validation would reject them otherwise.
	capabilities.Initialize(capabilities.Capabilities{AllowPrivileged: true})
	applyStaticPodDefaults(pod, nodeName)
	opts := validationOptions(pod, v)
	return append(toProblems(validation.ValidatePodCreate(pod, opts)), checkAPIReferences(pod, withConfigMaps)...)
}

// toProblems converts Kubernetes validation errors to Problems.
func toProblems(errs field.ErrorList) (problems strictyaml.Problems) {
	for _, err := range errs {
		problems = append(problems, strictyaml.Problem{Field: err.Field, Message: err.ErrorBody()})
	}
	return problems
}

// applyStaticPodDefaults applies the defaults that the kubelet sets on a static Pod before validation (applyDefaults).
// It also adds the annotations that perch writes, because they count toward the annotation size limit.
func applyStaticPodDefaults(pod *core.Pod, nodeName string) {
	// This placeholder has the same length and format as the file's hash.
	uid := strings.Repeat("0", 32)
	pod.UID = cmp.Or(pod.UID, types.UID(uid))
	pod.Name = pod.Name + "-" + strings.ToLower(nodeName)
	pod.Namespace = cmp.Or(pod.Namespace, metav1.NamespaceDefault)
	pod.Spec.NodeName = nodeName
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, "kubernetes.io/config.hash", uid)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, digestAnnotation, strings.Repeat("0", 64))
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, attemptAnnotation, strings.Repeat("0", 10))
	helper.AddOrUpdateTolerationInPod(pod, &core.Toleration{Operator: "Exists", Effect: core.TaintEffectNoExecute})
	pod.Status.Phase = core.PodPending
}
