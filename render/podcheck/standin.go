package podcheck

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// These annotations define a stand-in, which is a static Pod that runs only while the regular Pod that it replaces
// cannot. See package sync/standin.
const (
	// StandsInForAnnotation holds a label selector for the regular Pods, which must be in the same namespace.
	StandsInForAnnotation = "perch/stands-in-for"
	// StandsInUntilAnnotation, set to "ready", keeps the stand-in running until the regular Pod is ready.
	StandsInUntilAnnotation = "perch/stands-in-until"
)

// A stand-in must set both StandInPriorityClass and StandInPriority. The priority is the value of that class, which the
// kubelet does not resolve for static Pods.
// perch does not add them itself, so that the kubelet runs what was reviewed.
const (
	StandInPriorityClass = "system-node-critical"
	StandInPriority      = 2000001000
)

// validateStandIn reports settings that would prevent a stand-in from starting when it is needed or from yielding to
// the regular Pod afterward. pod has defaults applied; original is the same Pod as written in the manifest.
func validateStandIn(pod *core.Pod, original *corev1.Pod) (problems strictyaml.Problems) {
	add := problems.Add
	standsInFor, isStandIn := pod.Annotations[StandsInForAnnotation]
	until, hasUntil := pod.Annotations[StandsInUntilAnnotation]
	if hasUntil && until != "ready" {
		add(annotationField(StandsInUntilAnnotation), "must be \"ready\", got %q; without the annotation, a stand-in stops as soon as the regular Pod has a container", until)
	}
	if !isStandIn {
		if hasUntil {
			add(annotationField(StandsInUntilAnnotation), "is valid only on a stand-in: %s is missing", StandsInForAnnotation)
		}
		return problems
	}
	if selector, err := labels.Parse(standsInFor); err != nil {
		add(annotationField(StandsInForAnnotation), "must be a label selector: %v", err)
	} else if selector.Empty() {
		add(annotationField(StandsInForAnnotation), "must select the regular Pods by a label: an empty selector selects all Pods")
	}
	validateStandInComponents(original, add)
	if len(pod.Spec.NodeSelector) > 0 {
		add("spec.nodeSelector", "must not be set on a stand-in: when the node boots without an API server, its labels are unavailable and the kubelet permanently rejects the Pod; "+
			"select the nodes in the fleet file instead")
	}
	hasPriority := pod.Spec.Priority != nil && *pod.Spec.Priority == StandInPriority
	if pod.Spec.PriorityClassName != StandInPriorityClass || !hasPriority {
		add("spec.priorityClassName", "a stand-in requires priorityClassName: %s and priority: %d, because it has no resource requests to protect it on a full node", StandInPriorityClass, StandInPriority)
	}
	if r := pod.Spec.Resources; r != nil && len(r.Requests)+len(r.Limits) > 0 {
		add("spec.resources", standInResourcesMessage)
	}
	for i, volume := range pod.Spec.Volumes {
		if volume.Image != nil && volume.Image.PullPolicy == core.PullAlways {
			add(fmt.Sprintf("spec.volumes[%d].image.pullPolicy", i), standInPullPolicyMessage)
		}
	}
	validateStandInContainers("spec.initContainers", pod.Spec.InitContainers, add)
	validateStandInContainers("spec.containers", pod.Spec.Containers, add)
	return problems
}

func annotationField(key string) string { return "metadata.annotations[" + key + "]" }

const (
	standInResourcesMessage  = "must not be set on a stand-in: on a full node, the kubelet would evict other Pods to admit it"
	standInPullPolicyMessage = "must not be Always on a stand-in (the default for images that are untagged or tagged latest): " +
		"the registry may be unavailable while the API server is down; pin a version or set IfNotPresent"
)

// validateStandInComponents rejects control plane components that cannot run alongside the regular Pod.
func validateStandInComponents(pod *corev1.Pod, add func(field, format string, args ...any)) {
	if controlplane.HasComponent(pod, controlplane.Etcd) {
		add(annotationField(StandsInForAnnotation), "etcd cannot have a stand-in: it would be an additional member or a second instance with the same data; keep etcd as a static Pod")
	}
	server, runs := controlplane.Find(pod, controlplane.APIServer)
	if runs && server.IncompleteReason == "" && server.Get("permit-port-sharing") != "true" {
		add("spec.containers", "a stand-in API server requires --permit-port-sharing=true, as does the normal one: "+
			"the stand-in stops only after the regular Pod is ready, which cannot happen unless they share the port")
	}
}

func validateStandInContainers(field string, containers []core.Container, add func(field, format string, args ...any)) {
	for i, c := range containers {
		containerField := fmt.Sprintf("%s[%d]", field, i)
		for j, port := range c.Ports {
			if port.HostPort > 0 {
				add(fmt.Sprintf("%s.ports[%d]", containerField, j), "must not use host port %d on a stand-in: the kubelet would permanently reject the regular Pod when it returns; "+
					"remove the entry: with hostNetwork, a container can listen on an undeclared port", port.HostPort)
			}
		}
		if len(c.Resources.Requests)+len(c.Resources.Limits) > 0 {
			add(containerField+".resources", standInResourcesMessage)
		}
		if c.ImagePullPolicy == core.PullAlways {
			add(containerField+".imagePullPolicy", standInPullPolicyMessage)
		}
	}
}
