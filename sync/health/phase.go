package health

import (
	"context"
	"fmt"
	"syscall"

	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// This file asks the runtime about a Pod. The kubelet updates a Pod's status only when it syncs that Pod, and a sync may be
// waiting for the API server (tryReconcileMirrorPods in pkg/kubelet/kubelet.go).

// PodPhase is the state of a Pod in the container runtime.
type PodPhase int

// These are the phases of a Pod.
const (
	// PodUnknown means that the runtime has not responded.
	PodUnknown PodPhase = iota
	// PodAbsent means that the Pod has no ready sandbox.
	PodAbsent
	// PodCreating means that the Pod has a ready sandbox, in which none of its main containers has started.
	PodCreating
	// PodExited means that a main container has exited, and none is running.
	PodExited
	// PodRunning means that a main container is running.
	PodRunning
)

// ReadPhase returns the phase of the Pod with a manifest's name, whatever its version.
func (n *Node) ReadPhase(ctx context.Context, manifest render.Manifest) PodPhase {
	n.config.Heartbeat()
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return PodUnknown
	}
	phase := PodAbsent
	for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
		containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
		if err != nil {
			return PodUnknown
		}
		phase = max(phase, PodCreating)
		for _, spec := range manifest.Pod.Spec.Containers {
			switch containers[spec.Name].GetState() {
			case criv1.ContainerState_CONTAINER_RUNNING:
				return PodRunning
			case criv1.ContainerState_CONTAINER_EXITED:
				phase = PodExited
			default:
			}
		}
	}
	return phase
}

// findEtcdCrash returns a permanent error if the etcd that runs from a manifest has crashed. Errors are ignored,
// because the next observation asks again.
func (n *Node) findEtcdCrash(ctx context.Context, manifest render.Manifest, firstKubelet kubelet.Process) error {
	n.config.Heartbeat()
	member, _ := controlplane.Find(manifest.Pod, controlplane.Etcd)
	name := member.Container.Name
	sandboxes, _ := n.client.ListReadySandboxes(ctx)
	sandboxes = n.filterSandboxes(manifest, sandboxes)
	// A kubelet that has restarted may start the member beside its predecessor, which still has the ports.
	if len(sandboxes) != 1 || !isSandboxOf(sandboxes[0], manifest) {
		return nil
	}
	containers, _ := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandboxes[0].Id})
	if containers[name].GetState() != criv1.ContainerState_CONTAINER_EXITED {
		return nil
	}
	// A member that has exited beside its predecessor stays exited after that has ended, because the kubelet delays its restart.
	if firstKubelet.PID != 0 && n.KubeletProcess() != firstKubelet {
		return nil
	}
	exit, _ := n.client.ContainerExit(ctx, containers[name].Id)
	if !isCrash(exit) {
		return nil
	}
	err := fmt.Errorf("pod %s, container %s has crashed with exit code %d, and the API server cannot work without it", manifest, name, exit.Code)
	return &permanentError{&exitedError{error: err, podUID: types.UID(sandboxes[0].Labels[kubelet.LabelPodUID]), container: name}}
}

// isCrash reports whether a container has failed by itself, rather than been stopped by an operator or a shutdown.
func isCrash(exit kubelet.Exit) bool {
	const signalOffset = 128
	signal := syscall.Signal(exit.Code - signalOffset)
	wasStopped := exit.Code == 0 || signal == syscall.SIGTERM || signal == syscall.SIGKILL
	return !wasStopped || exit.Reason == "OOMKilled"
}
