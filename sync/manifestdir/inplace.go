package manifestdir

import (
	"reflect"

	corev1 "k8s.io/api/core/v1"
	kjson "sigs.k8s.io/json"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// CanUpdateInPlace reports whether the kubelet can update the running Pod instead of replacing it. The kubelet restarts
// the containers whose image has changed (pkg/kubelet/container/helpers.go, pickFieldsToHash) and applies few other
// changes. Therefore only the images of long-running containers may differ; regular init containers never run again.
//
// A manually edited file is never updated in place, because it is unknown which edits the containers have picked up.
func (c Change) CanUpdateInPlace() bool {
	replacesPod := c.Action == Replace && c.Old != nil && c.New != nil
	if !replacesPod {
		return false
	}
	isNewVersion := c.Old.String() == c.New.String() && c.Old.Digest != c.New.Digest
	if !isNewVersion || !hasValidStamp(*c.Old) || isEarly(*c.Old) {
		return false
	}
	old := contentWithoutImages(*c.Old)
	onlyImagesDiffer := old != nil && reflect.DeepEqual(old, contentWithoutImages(*c.New))
	return onlyImagesDiffer && wouldRestartContainers(c.Old.Pod.Spec, c.New.Pod.Spec)
}

// wouldRestartContainers reports whether the kubelet would restart every container whose image differs between two
// otherwise identical specs. A container that is allowed to complete may have exited and would not be started again. A
// sidecar with a startup probe is not restarted until the probe succeeds
// (pkg/kubelet/kuberuntime/kuberuntime_container.go, computeInitContainerActions), so a bad image could not be rolled
// back.
func wouldRestartContainers(old, next corev1.PodSpec) bool {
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

// contentWithoutImages returns a Pod's content, including fields unknown to perch, without the images that can be
// updated in place. It returns nil if the content cannot be decoded.
func contentWithoutImages(m render.Manifest) map[string]any {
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
