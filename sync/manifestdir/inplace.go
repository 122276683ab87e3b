package manifestdir

import (
	"reflect"

	corev1 "k8s.io/api/core/v1"
	kjson "sigs.k8s.io/json"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// GoesInPlace reports whether the kubelet can update the running Pod instead of replacing it. It restarts the containers whose image has changed
// (pkg/kubelet/container/helpers.go, pickFieldsToHash), and applies little else. So only images may differ, and only those of long-running containers:
// ordinary init containers never run again.
//
// A file that was edited by hand is never updated in place: it is not known which edits the containers have taken.
func (c Change) GoesInPlace() bool {
	if c.Action != Replace || c.Old == nil || c.New == nil || c.Old.String() != c.New.String() || c.Old.Digest == c.New.Digest ||
		!honest(*c.Old) || isEarly(*c.Old) {
		return false
	}
	old := withoutImages(*c.Old)
	return old != nil && reflect.DeepEqual(old, withoutImages(*c.New)) && replacesContainers(c.Old.Pod.Spec, c.New.Pod.Spec)
}

// replacesContainers reports whether the kubelet would replace each container whose image differs between two specs that are the same otherwise. One that
// need not run for ever may have ended, and would not be started again. A sidecar with a startup probe is left alone until that
// has succeeded (pkg/kubelet/kuberuntime/kuberuntime_container.go, computeInitContainerActions): a bad image could not be rolled back.
func replacesContainers(old, next corev1.PodSpec) bool {
	if next.RestartPolicy != "" && next.RestartPolicy != corev1.RestartPolicyAlways {
		return false
	}
	for _, container := range next.Containers {
		if container.RestartPolicy != nil {
			return false
		}
	}
	for i, container := range next.InitContainers {
		if container.StartupProbe != nil && container.Image != old.InitContainers[i].Image {
			return false
		}
	}
	return true
}

// withoutImages is a Pod's content, fields that perch does not know among it, without the images that may change in place.
func withoutImages(m render.Manifest) map[string]any {
	text, err := podcheck.ToJSON(m.Content())
	if err != nil {
		return nil
	}
	var doc map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, &doc); err != nil {
		return nil
	}
	spec, _ := doc["spec"].(map[string]any)
	for _, list := range []string{"containers", "initContainers"} {
		containers, _ := spec[list].([]any)
		for _, element := range containers {
			container, _ := element.(map[string]any)
			if list == "containers" || container["restartPolicy"] == string(corev1.ContainerRestartPolicyAlways) {
				delete(container, "image")
			}
		}
	}
	return doc
}
