package fakes

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/sync/standin"
)

// normalPod is the Pod from the API server that a stand-in replaces. The zero value is a running Pod.
type normalPod struct {
	missingUntil    time.Time
	isAPIServerDown bool
	firstOutage     time.Time
}

// LoseNormalPod removes the regular Pod for the given time. If isAPIServerDown is true, the kubelet also loses its API
// server for that time. Otherwise the Pod was deleted on purpose, and needs no stand-in.
func (k *Kubelet) LoseNormalPod(duration time.Duration, isAPIServerDown bool) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.normalPod.missingUntil = time.Now().Add(duration)
	k.normalPod.isAPIServerDown = isAPIServerDown
	if isAPIServerDown && k.normalPod.firstOutage.IsZero() {
		k.normalPod.firstOutage = time.Now()
	}
}

// NormalPodState returns the state of the regular Pod, even while the kubelet is stopped, and the time at which the
// kubelet first lost its API server.
func (k *Kubelet) NormalPodState() (facts standin.Observation, firstOutage time.Time) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	isRunning := !time.Now().Before(k.normalPod.missingUntil)
	return standin.Observation{Active: isRunning, Ready: isRunning, APIServerDown: !isRunning && k.normalPod.isAPIServerDown}, k.normalPod.firstOutage
}

// InspectNormalPods fakes health.NormalPods.InspectNormalPods. While the regular Pod is running, only the container runtime is needed.
func (k *Kubelet) InspectNormalPods(context.Context, standin.Rule, bool) (standin.Observation, error) {
	facts, _ := k.NormalPodState()
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if k.isStopped && !facts.Active {
		return standin.Observation{}, errKubeletUnreachable
	}
	return facts, nil
}
