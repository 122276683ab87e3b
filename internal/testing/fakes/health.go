package fakes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// These constants correspond to the health settings of an agent configuration.
const (
	checkInterval      = 5 * time.Second
	soakDuration       = 10 * time.Second
	healthTimeout      = 2 * time.Minute
	unreachableTimeout = 4 * time.Minute
)

var (
	errRegistryUnavailable = errors.New("the registry is unavailable")
	errKubeletUnreachable  = errors.New("the kubelet is unreachable")
	errBroken              = errors.New("the Pod is unhealthy because of an outage on the node")
	errShuttingDown        = errors.New("the node is shutting down")
)

// TerminationMessage is the private output of every Pod that does not become healthy.
const TerminationMessage = "content of the termination log"

// pullDuration is how long it takes to pull the images of one Pod.
const pullDuration = 12 * time.Second

// Pull fakes images.Puller.EnsureImages.
func (k *Kubelet) Pull(ctx context.Context, manifests render.Manifests) error {
	k.addActivePulls(1)
	defer k.addActivePulls(-1)
	for _, manifest := range manifests {
		k.mutex.Lock()
		k.syncPods()
		isPresent := k.images[manifest.Digest]
		k.mutex.Unlock()
		if isPresent {
			continue
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pullDuration + k.ExtraDelay):
		}
		k.mutex.Lock()
		isRegistryDown := time.Now().Before(k.registryDownUntil)
		k.images[manifest.Digest] = k.images[manifest.Digest] || !isRegistryDown
		k.mutex.Unlock()
		if isRegistryDown {
			return fmt.Errorf("pull the images of Pod %s: %w", manifest, errRegistryUnavailable)
		}
	}
	return nil
}

// CheckReachable returns an error if the kubelet is stopped or the node is shutting down.
func (k *Kubelet) CheckReachable(context.Context, render.Manifests) error {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	switch {
	case k.isStopped:
		return errKubeletUnreachable
	case k.isShuttingDown:
		return errShuttingDown
	}
	return nil
}

// UnhealthyPods returns, by file, why each of the given Pods is unhealthy.
func (k *Kubelet) UnhealthyPods(ctx context.Context, manifests render.Manifests) (map[string]string, error) {
	if err := k.CheckReachable(ctx, nil); err != nil {
		return nil, err
	}
	unhealthy := map[string]string{}
	for _, manifest := range manifests {
		if err := k.checkPod(manifest); err != nil {
			unhealthy[manifest.File] = err.Error()
		}
	}
	return unhealthy, nil
}

// ObservePods fakes health.Node.ObservePods.
func (k *Kubelet) ObservePods(ctx context.Context, manifests render.Manifests) ([]health.PodObservation, error) {
	if err := k.CheckReachable(ctx, nil); err != nil {
		return nil, err
	}
	observations := make([]health.PodObservation, len(manifests))
	for i, manifest := range manifests {
		observations[i].Manifest = manifest
		observations[i].StartedAt, observations[i].Restarts = k.InspectContainer(manifest.File)
		if err := k.checkPod(manifest); err != nil {
			observations[i].Problem = err.Error()
		}
		if controlplane.HasComponent(manifest.Pod, controlplane.APIServer) {
			observations[i].ServerExits = k.CountExits(manifest.File)
		}
	}
	return observations, nil
}

// Report fakes health.Node.Report.
func (k *Kubelet) Report(ctx context.Context, manifests render.Manifests) (report health.Report, err error) {
	observations, err := k.ObservePods(ctx, manifests)
	for _, o := range observations {
		report.Pods = append(report.Pods, health.PodReport{File: o.Manifest.File, Known: true, Ready: o.Problem == "", Restarts: o.Restarts})
	}
	return report, err
}

func (k *Kubelet) checkPod(manifest render.Manifest) error {
	k.mutex.Lock()
	k.syncPods()
	p := k.pods[manifest.File]
	isExpected := p != nil && p.matchesManifest(manifest)
	k.mutex.Unlock()
	if !isExpected {
		return fmt.Errorf("the expected version of Pod %s is not running", manifest)
	}
	return k.CheckHealth(manifest.File)
}

// Wait blocks until the desired Pods have been healthy for soakDuration, unless they skip it, or a timeout expires.
func (k *Kubelet) Wait(ctx context.Context, want health.DesiredState) error {
	maxUnhealthy := healthTimeout + want.TerminationTimeout
	maxUnreachable := unreachableTimeout
	if want.Timeout > 0 {
		maxUnhealthy = want.Timeout + want.TerminationTimeout
		maxUnreachable = maxUnhealthy
	}
	var unhealthyFor, unreachableFor, healthyFor time.Duration
	for {
		problem := k.CheckReachable(ctx, nil)
		if problem != nil {
			unreachableFor += checkInterval
			healthyFor = 0
			if unreachableFor >= maxUnreachable {
				return problem
			}
		} else if problem = k.checkPods(want); problem != nil {
			unhealthyFor += checkInterval
			healthyFor = 0
			if unhealthyFor >= maxUnhealthy {
				return &health.UnhealthyError{Reason: fmt.Sprintf("not healthy after %s: %v", maxUnhealthy, problem), Output: TerminationMessage}
			}
		} else {
			healthyFor += checkInterval
		}
		if want.OnObserved != nil {
			isUnhealthy := func(m render.Manifest) bool { return k.checkPod(m) != nil }
			want.OnObserved(slices.DeleteFunc(slices.Clone(want.Running), isUnhealthy), problem == nil)
		}
		if critical := want.Running.Of(want.FailsOnExit); critical != nil && k.ReadPhase(ctx, *critical) == health.PodExited {
			return &health.UnhealthyError{Reason: fmt.Sprintf("pod %s has crashed", critical), Output: TerminationMessage, IsPermanent: true}
		}
		isClusterWorking, err := k.checkCluster(ctx, want, problem == nil)
		hasSoaked := problem == nil && (healthyFor > max(soakDuration, want.MinSoak) || want.SkipsSoak)
		if err != nil || (hasSoaked && isClusterWorking) {
			return err
		}
		if problem != nil && want.OnUnhealthy != nil {
			if err := want.OnUnhealthy(ctx); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(checkInterval + k.ExtraDelay):
		}
	}
}

// ReadKubeletView fakes health.Node.ReadKubeletView. An API server with the behavior "locks" is healthy, but denies the kubelet.
func (k *Kubelet) ReadKubeletView(_ context.Context, installed render.Manifests) *kubeapi.KubeletView {
	if server := findAPIServer(installed); server == nil || k.checkPod(*server) != nil || locksOutKubelet(*server) {
		return nil
	}
	return &kubeapi.KubeletView{NodeUID: "node"}
}

func findAPIServer(manifests render.Manifests) *render.Manifest {
	for i, manifest := range manifests {
		if controlplane.HasComponent(manifest.Pod, controlplane.APIServer) {
			return &manifests[i]
		}
	}
	return nil
}

func locksOutKubelet(server render.Manifest) bool {
	return slices.Contains(server.Pod.Spec.Containers[0].Env, corev1.EnvVar{Name: BehaviorVariable, Value: "locks"})
}

func (k *Kubelet) checkCluster(ctx context.Context, want health.DesiredState, isHealthy bool) (bool, error) {
	if want.CheckCluster == nil {
		return true, nil
	}
	return want.CheckCluster(ctx, isHealthy, func(manifest render.Manifest) int32 {
		_, restarts := k.InspectContainer(manifest.File)
		return restarts
	})
}

func (k *Kubelet) checkPods(want health.DesiredState) error {
	for _, manifest := range want.Running {
		isWatched := want.OnAPIServerReady != nil && controlplane.HasComponent(manifest.Pod, controlplane.APIServer)
		if isWatched && k.checkPod(manifest) == nil {
			want.OnAPIServerReady()
		}
	}
	for _, manifest := range want.Running {
		if err := k.checkPod(manifest); err != nil {
			return err
		}
	}
	if server := findAPIServer(want.Running); want.KubeletView != nil && server != nil && locksOutKubelet(*server) {
		return errors.New("the API server denies the kubelet")
	}
	for _, manifest := range want.Removed {
		if found, _ := k.RunningManifest(manifest.File); found.Digest == manifest.Digest && found.Stamp == manifest.Stamp {
			return fmt.Errorf("the old Pod %s has not terminated", manifest)
		}
	}
	return nil
}

// ReplaceAndAwaitTermination calls write, which replaces a Pod's manifest, and reports whether the old Pod was seen to terminate.
func (k *Kubelet) ReplaceAndAwaitTermination(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
	found, _ := k.RunningManifest(old.File)
	if err := write(); err != nil || found.Stamp != old.Stamp {
		return false, err
	}
	k.RunningManifest(old.File) //nolint:errcheck // This call only makes the kubelet read the new manifest.
	select {
	case <-ctx.Done():
		return false, nil
	case <-time.After(terminationDelay + k.ExtraDelay):
		return k.CheckReachable(ctx, nil) == nil && !k.hasSandbox(old.File), nil
	}
}

// FindFullDisk fakes health.Node.FindFullDisk. This kubelet needs no disk.
func (k *Kubelet) FindFullDisk(context.Context) string { return "" }
