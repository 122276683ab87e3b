//go:build e2e

package singlenode

import (
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// updateInPlace pushes a new image for a single-container Pod to the running agent. It checks that the runtime has a new
// container with that image in the same sandbox, and that the mirror Pod shows the image.
func (r *rig) updateInPlace(pod, file, oldImage, newImage string) {
	r.Helper()
	before := r.runningContainer(pod)
	r.edit(file, oldImage, newImage)
	commit := r.pushed("Update the image of " + pod)
	r.until(4*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })

	after := r.runningContainer(pod)
	if after.PodSandboxId != before.PodSandboxId {
		r.Errorf("Pod %s was not updated in place: its sandbox changed from %.12s to %.12s", pod, before.PodSandboxId, after.PodSandboxId)
	}
	if after.ImageRef == before.ImageRef {
		r.Errorf("Pod %s still runs image %s", pod, before.ImageRef)
	}
	r.until(2*time.Minute, "the mirror Pod has the new image", func() bool { return r.mirrored(pod) == newImage })
	if current := r.runningContainer(pod); current.Id != after.Id {
		r.Errorf("Pod %s restarted after the commit was confirmed", pod)
	}
}

// runningContainer returns the only running container of a static Pod from the container runtime.
func (r *rig) runningContainer(pod string) *runtimeapi.Container {
	r.Helper()
	containers, err := r.n.Containers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	var running []*runtimeapi.Container
	for _, container := range containers {
		if container.Labels["io.kubernetes.pod.name"] == pod+"-"+r.n.Name && container.State == runtimeapi.ContainerState_CONTAINER_RUNNING {
			running = append(running, container)
		}
	}
	if len(running) != 1 {
		r.Fatalf("Pod %s has %d running containers, want 1", pod, len(running))
	}
	return running[0]
}
