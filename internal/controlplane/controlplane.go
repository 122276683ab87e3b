// Package controlplane detects which control-plane components a Pod runs, and with which flags.
//
// Labels differ between installers (component, k8s-app, app.kubernetes.io/component), and kustomize can change any of
// them. Detection therefore relies on the container commands, following shells and wrappers. If the commands are
// inconclusive, it falls back to the image and then to the labels.
package controlplane

import (
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
)

// The components are identified by the names of their binaries.
const (
	Etcd                   = "etcd"
	APIServer              = "kube-apiserver"
	ControllerManager      = "kube-controller-manager"
	Scheduler              = "kube-scheduler"
	CloudControllerManager = "cloud-controller-manager"
)

var componentNames = []string{Etcd, APIServer, ControllerManager, Scheduler, CloudControllerManager}

// Component is a control-plane component that a Pod runs.
type Component struct {
	Name      string // Name is one of the component constants.
	Container corev1.Container
	Settings
}

// Detect returns the components that a Pod runs, without duplicates. Components detected by their command come before
// those detected by their image.
func Detect(pod *corev1.Pod) []Component {
	return lists.Map(identifyContainers(pod), candidate.parse)
}

// ListComponentNames returns the names of the components that Detect returns, without parsing their flags.
func ListComponentNames(pod *corev1.Pod) []string {
	return lists.Map(identifyContainers(pod), func(c candidate) string { return c.name })
}

// Find returns the named component if the Pod runs it.
func Find(pod *corev1.Pod, name string) (Component, bool) {
	for _, c := range identifyContainers(pod) {
		if c.name == name {
			return c.parse(), true
		}
	}
	return Component{}, false
}

// HasComponent reports whether a Pod runs the named component.
func HasComponent(pod *corev1.Pod, name string) bool {
	return containsComponent(identifyContainers(pod), name)
}

// RunsComponent reports whether a container of a Pod runs a component.
func RunsComponent(pod *corev1.Pod, container corev1.Container) bool {
	return slices.ContainsFunc(identifyContainers(pod), func(c candidate) bool { return c.container.Name == container.Name })
}

// candidate is a container that may run a component. Its flags are not parsed yet, because that is most of the cost of a
// detection, and most callers look for another component.
type candidate struct {
	name      string
	container *corev1.Container
	program   program
}

func (c candidate) parse() Component {
	return Component{Name: c.name, Container: *c.container, Settings: c.program.settings()}
}

// identifyContainers returns the containers of a Pod that run a component, in the order of Detect.
func identifyContainers(pod *corev1.Pod) []candidate {
	if pod == nil {
		return nil
	}
	var found, opaque []candidate
	containers := LongRunningContainers(pod.Spec)
	for i := range containers {
		prog := detectProgram(containers[i])
		c := candidate{name: prog.component, container: &containers[i], program: prog}
		if prog.isOpaque {
			opaque = append(opaque, c)
			continue
		}
		found = appendUnique(found, c)
	}
	for _, c := range opaque {
		c.name = detectByImage(pod, *c.container)
		found = appendUnique(found, c)
	}
	// Without containers, only the labels can identify a component.
	if len(pod.Spec.Containers) == 0 {
		opaque = append(opaque, candidate{container: new(corev1.Container)})
	}
	if len(found) == 0 && len(opaque) > 0 {
		return detectByLabel(pod, opaque)
	}
	return found
}

func appendUnique(found []candidate, c candidate) []candidate {
	if c.name == "" || containsComponent(found, c.name) {
		return found
	}
	return append(found, c)
}

func containsComponent(found []candidate, name string) bool {
	return slices.ContainsFunc(found, func(c candidate) bool { return c.name == name })
}

// IsComponentName reports whether name is the name of a control-plane component.
func IsComponentName(name string) bool { return slices.Contains(componentNames, name) }

// LongRunningContainers returns the containers that run for the lifetime of the Pod, including sidecars.
func LongRunningContainers(spec corev1.PodSpec) []corev1.Container {
	sidecars := slices.DeleteFunc(slices.Clone(spec.InitContainers), func(c corev1.Container) bool {
		return c.RestartPolicy == nil || *c.RestartPolicy != corev1.ContainerRestartPolicyAlways
	})
	return append(sidecars, spec.Containers...)
}

// componentLabelKeys lists the labels that identify a component. kubeadm uses the first, Typhoon and kops use the
// second, and other installers use the third.
var componentLabelKeys = []string{"component", "k8s-app", "app.kubernetes.io/component"}

// maintenanceJobPattern matches the names of Pods that use the etcd image to run a script, such as a backup.
var maintenanceJobPattern = regexp.MustCompile(`backup|snapshot|restore|defrag|compact`)

// detectByImage returns the component of a container whose command is inconclusive. A script in the etcd image is
// assumed to run etcd, because data is at stake. The Kubernetes images run nothing without a command, so for those a
// label that names something else takes precedence.
func detectByImage(pod *corev1.Pod, container corev1.Container) string {
	name := componentForImage(container.Image)
	if name == Etcd {
		isJob := maintenanceJobPattern.MatchString(pod.Name) || maintenanceJobPattern.MatchString(container.Name) || slices.ContainsFunc(container.Command, maintenanceJobPattern.MatchString)
		if isJob {
			return ""
		}
		return name
	}
	label, hasLabel := pod.Labels[componentLabelKeys[0]]
	hasOtherLabel := hasLabel && !slices.Contains(componentNames, label)
	hasCommand := len(container.Command)+len(container.Args) > 0
	if hasOtherLabel && !hasCommand {
		return ""
	}
	return name
}

// detectByLabel identifies a component by the Pod's labels or a container's name. It is the last resort.
func detectByLabel(pod *corev1.Pod, opaque []candidate) []candidate {
	for _, name := range componentNames {
		index := slices.IndexFunc(opaque, func(c candidate) bool { return c.container.Name == name })
		hasLabel := slices.ContainsFunc(componentLabelKeys, func(key string) bool { return pod.Labels[key] == name })
		if index >= 0 || hasLabel {
			c := opaque[max(0, index)]
			c.name = name
			return []candidate{c}
		}
	}
	return nil
}
