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
)

// noteStarting records that a container is running, has not crashed, and has yet to pass its startup probe. The defaults are from
// SetDefaults_Probe in pkg/apis/core/v1.
func (o *observer) noteStarting(manifest render.Manifest, container string) {
	for _, component := range controlplane.Detect(manifest.Pod) {
		if probe := component.Container.StartupProbe; probe != nil && component.Container.Name == container {
			seconds := int64(probe.InitialDelaySeconds) + int64(cmp.Or(probe.PeriodSeconds, 10))*int64(cmp.Or(probe.FailureThreshold, 3))
			o.startupAllowance = max(o.startupAllowance, time.Duration(min(seconds, int64(maxStartupAllowance/time.Second)))*time.Second)
		}
	}
}

// noteStartingContainers calls noteStarting for the containers in the kubelet's status of a Pod.
func (o *observer) noteStartingContainers(manifest render.Manifest, pod *corev1.Pod) {
	for _, container := range pod.Status.ContainerStatuses {
		hasStarted := container.Ready || (container.Started != nil && *container.Started)
		if container.State.Running != nil && !hasStarted && o.tracker.countRestarts(pod.UID, container.Name, container.RestartCount) == 0 {
			o.noteStarting(manifest, container.Name)
		}
	}
}

// allowStartup keeps the deadline ahead of a container that is still starting, up to the allowance of its probe.
func (e *evaluator) allowStartup(allowance time.Duration, desired DesiredState) {
	if desired.Timeout == 0 || desired.AwaitsStartup {
		e.unhealthyTimeout = max(e.unhealthyTimeout, min(e.observedFor+readinessDelay, allowance+desired.TerminationTimeout).Round(time.Second))
	}
}
