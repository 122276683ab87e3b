package health

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// EarlyProbes lets the health checks of one change count a starting Pod as healthy as soon as its probes pass. With kubeadm's
// startup probes, the kubelet first tries them after 10 to 20 seconds. Only a check that skips the soak can succeed before the
// Pod is also reported as ready.
type EarlyProbes struct {
	previous render.Manifests
	// baseline holds the entries of the last check's restartTracker for the Pods that were not reported as ready when it
	// succeeded. The next check continues with them, so that it finds a crash loop no later than the last one would have.
	baseline map[string]int32
}

// NewEarlyProbes returns the EarlyProbes of a change from the given manifests.
func NewEarlyProbes(previous render.Manifests) *EarlyProbes { return &EarlyProbes{previous: previous} }

// unreportedPod is a Pod that passes its early probes, but is not reported as ready.
type unreportedPod struct {
	uid     types.UID
	problem error
}

// useEarlyProbes prepares an observer for a health check. early may be nil.
func (o *observer) useEarlyProbes(early *EarlyProbes) {
	o.early = early
	if early != nil {
		maps.Copy(o.tracker.baseline, early.baseline)
		early.baseline = nil
	}
}

// handOverUnreportedPods leaves the unreported Pods of a health check that has succeeded to the next check.
func (o *observer) handOverUnreportedPods() {
	if len(o.unreported) == 0 {
		return
	}
	o.early.baseline = maps.Clone(o.tracker.baseline)
	maps.DeleteFunc(o.early.baseline, func(key string, _ int32) bool {
		return !slices.ContainsFunc(o.unreported, func(pod unreportedPod) bool { return strings.HasPrefix(key, string(pod.uid)+"/") })
	})
}

// findUnreportedProblem returns the problem of the first unreported Pod in the current observation, or nil.
func (o *observer) findUnreportedProblem() error {
	if len(o.unreported) == 0 {
		return nil
	}
	return o.unreported[0].problem
}

// checkPodEarly is like checkPod, but also accepts a starting Pod that passes its early probes, and records it as unreported.
func (n *Node) checkPodEarly(ctx context.Context, o *observer, manifest render.Manifest) (runningPod, error) {
	pod, problem := n.checkPod(ctx, o, manifest)
	if o.early == nil || !canProbeEarly(o.early.previous.Of(manifest.File), manifest) {
		return pod, problem
	}
	switch {
	case errors.As(problem, new(*permanentError)) || errors.As(problem, new(*kubelet.UnavailableError)):
		return pod, problem
	case problem == nil && manifest.Stamp.UID == "":
		o.stopEarlyProbes(manifest)
		return pod, nil
	}
	early, hasPassed := n.runEarlyProbes(ctx, o, manifest, problem == nil)
	if problem == nil || !hasPassed {
		return pod, problem
	}
	o.unreported = append(o.unreported, unreportedPod{uid: early.uid, problem: problem})
	return early, nil
}

// canProbeEarly reports whether a Pod has a startup probe, and its early probes predict the kubelet's result. Only the kubelet
// may judge a probe that a change edits, because the mistake may be in the delay or the threshold. previous may be nil.
func canProbeEarly(previous *render.Manifest, manifest render.Manifest) bool {
	if previous == nil || len(manifest.Pod.Spec.ReadinessGates) > 0 {
		return false
	}
	containers := controlplane.LongRunningContainers(manifest.Pod.Spec)
	hasStartupProbe := slices.ContainsFunc(containers, func(c corev1.Container) bool { return c.StartupProbe != nil })
	isUnchanged := slices.EqualFunc(controlplane.LongRunningContainers(previous.Pod.Spec), containers, hasSameProbes)
	return hasStartupProbe && isUnchanged && !slices.ContainsFunc(containers, needsKubeletsProbes)
}

// hasSameProbes also compares the ports of two containers, because a probe may refer to one by its name.
func hasSameProbes(a, b corev1.Container) bool {
	selectFields := func(c corev1.Container) corev1.Container {
		return corev1.Container{
			Name: c.Name, Ports: c.Ports, StartupProbe: c.StartupProbe, ReadinessProbe: c.ReadinessProbe, LivenessProbe: c.LivenessProbe,
		}
	}
	return equality.Semantic.DeepEqual(selectFields(a), selectFields(b))
}

// needsKubeletsProbes reports whether a container has a probe that must not run early. A command may have side effects, the
// kubelet may send a probe without a host to another address than perch, and a readiness probe may ask for time to warm up.
func needsKubeletsProbes(container corev1.Container) bool {
	if readiness := container.ReadinessProbe; readiness != nil && (readiness.InitialDelaySeconds > 0 || readiness.SuccessThreshold > 1) {
		return true
	}
	return slices.ContainsFunc(probe.ListProbes(&container), func(p *corev1.Probe) bool {
		namesHost := (p.HTTPGet != nil && p.HTTPGet.Host != "") || (p.TCPSocket != nil && p.TCPSocket.Host != "")
		return !namesHost
	})
}

// runEarlyProbes reports whether all containers of a Pod are starting and pass their probes. isReported is true if the Pod is
// reported as ready.
func (n *Node) runEarlyProbes(ctx context.Context, o *observer, manifest render.Manifest, isReported bool) (runningPod, bool) {
	pod, targets := n.findEarlyTargets(ctx, o, manifest)
	if len(targets) == 0 || slices.ContainsFunc(targets, func(t probe.Target) bool { return isPastStartup(t, isReported) }) {
		o.stopEarlyProbes(manifest)
		return pod, false
	}
	hasPassed := true
	for _, target := range targets {
		hasPassed = o.prober.PassesEarly(target) && hasPassed
	}
	return pod, hasPassed
}

func (o *observer) stopEarlyProbes(manifest render.Manifest) {
	for _, container := range controlplane.LongRunningContainers(manifest.Pod.Spec) {
		o.prober.StopEarly(formatProbeKey(manifest, container.Name))
	}
}

// isPastStartup reports whether a container is too old for early probes, because its startup probe may have failed for good.
//
// After an update in place, the kubelet can report a new container as ready until its startup probe is first due, and then
// withdraw that (isContainerStarted in pkg/kubelet/prober/prober_manager.go). The early probes of a reported container continue
// for long enough to bridge that gap.
func isPastStartup(target probe.Target, isReported bool) bool {
	startup := target.Container.StartupProbe
	if startup == nil {
		return false
	}
	period := time.Duration(cmp.Or(startup.PeriodSeconds, 10)) * time.Second
	limit := StartupAllowance(*target.Container) - period // The first try is due right after the initial delay.
	if isReported {
		limit = min(limit, 2*period)
	}
	return time.Since(target.Created) >= limit
}

// findEarlyTargets returns the containers of a Pod if all of them run in their new version and have not crashed, and no
// predecessor could answer their probes. Otherwise it returns none.
func (n *Node) findEarlyTargets(ctx context.Context, o *observer, manifest render.Manifest) (runningPod, []probe.Target) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	sandboxes = n.filterSandboxes(manifest, sandboxes)
	if err != nil || len(sandboxes) != 1 || !isSandboxOf(sandboxes[0], manifest) {
		return runningPod{}, nil
	}
	sandbox := sandboxes[0]
	containers, err := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
	if err != nil {
		return runningPod{}, nil
	}
	pod := runningPod{manifest: manifest, uid: types.UID(sandbox.Labels[kubelet.LabelPodUID])}
	for _, container := range containers {
		pod.restarts += kubelet.RestartCount(container)
	}
	var targets []probe.Target
	for _, spec := range controlplane.LongRunningContainers(manifest.Pod.Spec) {
		container := containers[spec.Name]
		isRunning := container.GetState() == criv1.ContainerState_CONTAINER_RUNNING
		if !isRunning || !n.isUpdated(o, manifest, spec, container) {
			return runningPod{}, nil
		}
		if o.tracker.countRestarts(pod.uid, spec.Name, kubelet.RestartCount(container)) > 0 {
			return runningPod{}, nil
		}
		targets = append(targets, n.newProbeTarget(manifest, sandbox.Id, container, &spec))
	}
	return pod, targets
}

// isUpdated reports whether an update in place, if there is one, has replaced a container. The kubelet's status must name the
// new container, so that DesiredState.MinSoak still outlasts a readiness that the container has inherited.
func (n *Node) isUpdated(o *observer, manifest render.Manifest, spec corev1.Container, container *criv1.Container) bool {
	if manifest.Stamp.UID == "" {
		return true
	}
	if !kubelet.MatchesImage(container, spec) {
		return false
	}
	if o.watch.Source() == kubelet.SourceRuntime {
		return true
	}
	pods, err := o.watch.PodsByName(manifest.Namespace, n.staticPodName(manifest))
	return err == nil && isOnlyPodOf(pods, manifest) && hasStatusForContainer(pods[0], spec.Name, container.Id)
}
