package podcheck

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/helper"
	"k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/kubernetes/pkg/capabilities"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// kubelets is the kubelet's own validation of a decoded and defaulted Pod
// (pkg/kubelet/config/common.go, from applyDefaults on), with all its findings; withConfigMaps is CheckWithConfigMaps.
func kubelets(pod *core.Pod, nodeName string, withConfigMaps bool) strictyaml.Problems {
	if pod.Name == "" {
		return nil // own has reported it; the kubelet stops here, too
	}
	// As every kubelet does (cmd/kubelet/app/server.go): without it, privileged containers are refused.
	capabilities.Initialize(capabilities.Capabilities{AllowPrivileged: true})
	asStatic(pod, nodeName)
	opts := podutil.GetValidationOptionsFromPodSpecAndMeta(&pod.Spec, nil, &pod.ObjectMeta, nil)
	return append(invalid(validation.ValidatePodCreate(pod, opts)), references(pod, withConfigMaps)...)
}

// invalid is what a validation of Kubernetes has found.
func invalid(found field.ErrorList) (ps strictyaml.Problems) {
	for _, err := range found {
		ps = append(ps, strictyaml.Problem{Field: err.Field, Message: err.ErrorBody()})
	}
	return ps
}

// asStatic does what the kubelet does to a Pod from a file before it validates it
// (applyDefaults), and adds the annotations that perch will write into the file: they count
// towards the limit on the size of annotations.
func asStatic(pod *core.Pod, nodeName string) {
	// Stands for the hash of the file: as long, and as valid.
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
