package fakes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// RunningManifest returns the manifest from which the container of a file's Pod was created, and an error if that
// container is not up. It ignores the Pod's dependencies.
func (k *Kubelet) RunningManifest(file string) (render.Manifest, error) {
	k.mutex.Lock()
	k.syncPods()
	p := k.pods[file]
	var startErr error
	if p != nil {
		startErr = p.checkStarted()
	}
	isShuttingDown := k.isShuttingDown
	isBroken := time.Now().Before(k.brokenUntil) && (k.brokenFile == "" || k.brokenFile == file)
	k.mutex.Unlock()
	switch {
	case p == nil:
		return render.Manifest{}, fmt.Errorf("%s has no Pod", file)
	case isBroken:
		return p.runningManifest(), errBroken
	case isShuttingDown:
		return p.runningManifest(), errShuttingDown
	}
	return p.runningManifest(), startErr
}

// runningManifest returns the manifest from which the container was created, with the Pod's current stamp.
func (p *pod) runningManifest() render.Manifest {
	manifest := p.containerManifest
	manifest.Stamp = p.Stamp
	return manifest
}

// CheckServing returns nil if a Pod responds on its port. A Pod that is being replaced keeps responding briefly, so its
// peers consider it healthy.
func (k *Kubelet) CheckServing(file string) error {
	_, err := k.RunningManifest(file)
	if err == nil || errors.Is(err, errBroken) || errors.Is(err, errShuttingDown) {
		return err
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if p := k.pods[file]; p != nil && time.Now().Before(p.predecessorServesUntil) {
		return nil
	}
	return err
}

// BehaviorExits is a value of BehaviorVariable with which a container exits as soon as it has started.
const BehaviorExits = "exits:bad"

// ReadPhase fakes health.Node.ReadPhase.
func (k *Kubelet) ReadPhase(_ context.Context, manifest render.Manifest) health.PodPhase {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	switch p, now := k.pods[manifest.File], time.Now(); {
	case p == nil || p.isRejected:
		return health.PodAbsent
	case now.Before(p.predecessorServesUntil):
		return health.PodRunning
	case now.Before(p.predecessorEndsAt):
		return health.PodExited
	case now.Before(p.startsAt):
		return health.PodAbsent
	case now.Before(p.restartsAt) || behaviorOf(p.containerManifest.Pod.Spec.Containers[0]) == BehaviorExits:
		return health.PodExited
	default:
		return health.PodRunning
	}
}

// KubeletProcess fakes health.Node.KubeletProcess for a kubelet that keeps its process.
func (k *Kubelet) KubeletProcess() kubelet.Process { return kubelet.Process{PID: 1} }

// hasSandbox reports whether the kubelet has started the Pod that a file defines now.
func (k *Kubelet) hasSandbox(file string) bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	p := k.pods[file]
	return p != nil && !p.isRejected && !time.Now().Before(p.startsAt)
}

// behaviorOf returns the behavior that a container's environment or image selects; see BehaviorVariable.
func behaviorOf(container corev1.Container) string {
	behavior := ""
	for _, variable := range container.Env {
		if variable.Name == BehaviorVariable {
			behavior = variable.Value
		}
	}
	if host, _, _ := strings.Cut(container.Image, "."); behavior == "" {
		_, behavior, _ = strings.Cut(host, "-")
	}
	return behavior
}

func (p *pod) checkStarted() error {
	delay := startupDelay
	behavior := behaviorOf(p.containerManifest.Pod.Spec.Containers[0])
	if behavior == "slow" {
		delay = slowStartupDelay
	}
	neverStarts := p.isRejected || strings.HasSuffix(behavior, "bad")
	if neverStarts || time.Now().Before(p.startsAt.Add(delay)) || time.Now().Before(p.restartsAt) {
		return fmt.Errorf("the Pod %s is not ready", p)
	}
	return nil
}

// CheckHealth returns nil if the Pod in a file is ready, and otherwise the reason why it is not.
func (k *Kubelet) CheckHealth(file string) error {
	manifest, err := k.RunningManifest(file)
	if err == nil && k.CheckDependencies != nil {
		err = k.CheckDependencies(manifest)
	}
	return err
}

// maxRestartBackoff is the longest time for which the kubelet delays the restart of a container.
const maxRestartBackoff = 5 * time.Minute

// Crash makes the container of a running Pod exit. The kubelet restarts it after a delay that doubles each time.
func (k *Kubelet) Crash(file string) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	if p := k.pods[file]; p != nil && p.checkStarted() == nil {
		p.restartsAt = time.Now().Add(min(startupDelay<<min(p.crashes, 10), maxRestartBackoff))
		p.crashes++
	}
}

// InspectContainer returns when the Pod in a file has started, and how often its container has been restarted.
func (k *Kubelet) InspectContainer(file string) (startedAt time.Time, restarts int32) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	switch p := k.pods[file]; {
	case p == nil:
		return time.Time{}, 0
	case time.Now().Before(p.restartsAt):
		return p.startsAt, p.crashes - 1
	default:
		return p.startsAt, p.crashes
	}
}

// CountExits returns how often the container of the Pod in a file has exited, or nil if there is no such Pod.
func (k *Kubelet) CountExits(file string) *int32 {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	if p := k.pods[file]; p != nil {
		return new(p.crashes)
	}
	return nil
}
