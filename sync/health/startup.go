package health

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

const (
	// maxStartupAllowance limits how far a startup probe extends a deadline, so that it cannot delay a rollback for hours.
	maxStartupAllowance = 15 * time.Minute
	// readinessDelay is how long a container that has started late may take to become ready.
	readinessDelay = time.Minute
	// The kubelet restarts a container at once, then after initialCrashBackoff, and doubles that delay up to maxCrashBackoff. Only
	// ten minutes without a crash reset it (pkg/kubelet/kubelet.go, crashLoopBackOff).
	initialCrashBackoff = 10 * time.Second
	maxCrashBackoff     = 5 * time.Minute
)

// StartupAllowance returns how long a container's startup probe lets it start, up to maxStartupAllowance. The defaults are
// from SetDefaults_Probe in pkg/apis/core/v1.
func StartupAllowance(container corev1.Container) time.Duration {
	probe := container.StartupProbe
	if probe == nil {
		return 0
	}
	seconds := int64(probe.InitialDelaySeconds) + int64(cmp.Or(probe.PeriodSeconds, 10))*int64(cmp.Or(probe.FailureThreshold, 3))
	return time.Duration(min(seconds, int64(maxStartupAllowance/time.Second))) * time.Second
}

// noteStarting records that a container is running, has not crashed, and has yet to pass its startup probe.
func (o *observer) noteStarting(manifest render.Manifest, container string) {
	for _, component := range controlplane.Detect(manifest.Pod) {
		if component.Container.Name == container {
			o.startupAllowance = max(o.startupAllowance, StartupAllowance(component.Container))
		}
	}
}

// noteBackoff records that a container has exited, and has not restarted since the Pods of earlier waves became healthy. A controller
// manager or scheduler exits whenever its API server restarts, so after a few changes in a row, the kubelet's delay can outlast the
// deadline. A rollback would restart the API server once more, and lengthen that delay.
func (o *observer) noteBackoff(manifest render.Manifest, container string, restartCount int32) {
	if o.ignoresBackoff || o.tracker.ignoreRestarts || restartCount <= 0 {
		return
	}
	const maxDoublings = 5 // This reaches maxCrashBackoff.
	backoff := min(initialCrashBackoff<<min(restartCount-1, maxDoublings), maxCrashBackoff)
	for _, component := range controlplane.Detect(manifest.Pod) {
		needsAPIServer := component.Name != controlplane.Etcd && component.Name != controlplane.APIServer
		if needsAPIServer && component.Container.Name == container {
			o.startupAllowance = max(o.startupAllowance, backoff+readinessDelay)
		}
	}
}

// noteStartingContainers calls noteStarting or noteBackoff for the containers in the kubelet's status of a Pod.
func (o *observer) noteStartingContainers(manifest render.Manifest, pod *corev1.Pod) {
	for _, container := range pod.Status.ContainerStatuses {
		hasStarted := container.Ready || (container.Started != nil && *container.Started)
		switch {
		case o.tracker.countRestarts(pod.UID, container.Name, container.RestartCount) > 0:
		case hasCrashed(container):
			o.noteBackoff(manifest, container.Name, container.RestartCount)
		case container.State.Running != nil && !hasStarted:
			o.noteStarting(manifest, container.Name)
		}
	}
}

// allowStartup keeps the deadline ahead of a container that is still starting, up to its allowance.
func (e *evaluator) allowStartup(allowance time.Duration, desired DesiredState) {
	if desired.Timeout == 0 || desired.AwaitsStartup {
		e.unhealthyTimeout = max(e.unhealthyTimeout, min(e.observedFor+readinessDelay, allowance+desired.TerminationTimeout).Round(time.Second))
	}
}
