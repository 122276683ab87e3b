package fakes

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// This file keeps containers from starting.

// BehaviorBadContainer is a value of BehaviorVariable with which the kubelet cannot create the container.
const BehaviorBadContainer = "container:bad"

// CreateErrorMessage is the kubelet's message for a container with BehaviorBadContainer.
const CreateErrorMessage = "container has runAsNonRoot and image will run as root"

// WithholdSandboxes lets no new Pod start for the given time, as with a runtime that lacks its pause image. Running Pods
// continue, and can be updated in place.
func (k *Kubelet) WithholdSandboxes(duration time.Duration) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	k.noSandboxUntil = time.Now().Add(duration)
}

// delayUntilSandbox returns when a Pod starts that would otherwise do so at the given time.
func (k *Kubelet) delayUntilSandbox(spec corev1.PodSpec, startsAt time.Time) time.Time {
	if startsAt.Before(k.noSandboxUntil) {
		startsAt = k.noSandboxUntil
	}
	if !spec.HostNetwork {
		startsAt = startsAt.Add(k.PodNetworkDelay)
	}
	return startsAt.Add(k.SandboxDelay)
}

// ObserveStart implements temppod.Node.
func (k *Kubelet) ObserveStart(_ context.Context, manifest render.Manifest, name string) kubelet.StartProgress {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	p, now := k.temporaryPods[manifest.File], time.Now()
	if p == nil {
		return kubelet.StartProgress{}
	}
	progress := kubelet.StartProgress{IsListed: !now.Before(p.readAt)}
	if progress.HasSandbox = !now.Before(p.startsAt) && now.Before(p.killedAt); !progress.HasSandbox {
		return progress
	}
	containers := p.Pod.Spec.Containers
	container := containers[slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == name })]
	if k.cannotCreate(container) {
		progress.Reason = "CreateContainerConfigError"
		progress.Message = CreateErrorMessage
		return progress
	}
	_, hasExited := p.exitOf(container, now)
	progress.IsRunning = !hasExited
	return progress
}

func (k *Kubelet) cannotCreate(container corev1.Container) bool {
	return behaviorOf(container) == BehaviorBadContainer || (k.CannotCreate != nil && k.CannotCreate(container))
}
