package rollout

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
)

// This file begins an interruption a few seconds before etcd stops, so that the clients of the API server move to other nodes.
// A server leaves the endpoints of the kubernetes Service only while its etcd works (Controller.Stop in
// pkg/controlplane/controller/kubernetesservice), and load balancers remove it during its shutdown delay.

const (
	// drainMargin is the time beyond its shutdown delay in which an API server gets its signal, and finishes its requests.
	drainMargin = time.Second
	// maxDrain and maxDrainAge together are shorter than the kubelet's delay for the new Pod.
	maxDrain    = 4 * time.Second
	maxDrainAge = 5 * time.Second
)

// drain is an interruption that has begun before the write of etcd.
type drain struct {
	// file is the manifest of that etcd.
	file    string
	planned interruption
	endedAt time.Time
}

// drainServers gives new Pods to the servers that a change would interrupt and that have a shutdown delay, and waits for that
// delay. It reports whether there was one, and does nothing a second time.
func (ins *installer) drainServers(ctx context.Context, in installation, change manifestdir.Change) bool {
	if in.HasInterruptedServer || !replacesPod(change) || !isEtcdChange(change) || ins.checkWritable(in.Change, change) != nil {
		return false
	}
	if change.CanUpdateInPlace() {
		if _, err := ins.updater.resolveUpdatableUID(ctx, in.Policy(), change); err == nil {
			return false
		}
	}
	planned := ins.planInterruption(ctx, in, change)
	var longest time.Duration
	for _, server := range planned.replaced {
		component, _ := controlplane.Find(server.Pod, controlplane.APIServer)
		// The interruption reports the error.
		if delay := component.ShutdownDelay(); delay > 0 && ins.renewAttempt(in.Change, server) == nil {
			in.HasInterruptedServer = true
			planned.drained = append(planned.drained, server.File)
			longest = max(longest, delay+drainMargin)
		}
	}
	if len(planned.drained) == 0 {
		return false
	}
	ins.log.Info("letting the clients leave the API server before etcd stops")
	ins.waiter.Sleep(ctx, min(longest, maxDrain))
	ins.lastDrain = drain{file: change.File, planned: planned, endedAt: time.Now()}
	return true
}

// continueDrain returns the interruption for a change. That is a new one unless a drain has just ended.
func (ins *installer) continueDrain(ctx context.Context, in installation, change manifestdir.Change) (interruption, error) {
	last := ins.lastDrain
	ins.lastDrain = drain{}
	if last.file != change.File || time.Since(last.endedAt) > maxDrainAge {
		return ins.planInterruption(ctx, in, change), nil
	}
	if ins.node.KubeletProcess() != in.Kubelet { // Without its API server, it could not terminate the old member.
		return interruption{}, &ledger.BlamelessError{Reason: "Pod " + change.Pod() + " was not changed, because the kubelet has just restarted"}
	}
	return last.planned, nil
}
