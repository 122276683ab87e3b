package health

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// This file observes the Pods between changes.

const (
	// idleObservationTimeout limits one observation, which includes a round of probes if the kubelet's results are unavailable.
	idleObservationTimeout = 10 * time.Second
	maxProblemBytes        = 300
	// CrashWindow is how long a crash counts against a Pod.
	CrashWindow = 10 * time.Minute
)

// PodObservation is the state of one Pod at one moment.
type PodObservation struct {
	Manifest render.Manifest
	// Problem explains why the Pod is not ready, and is empty if it is. It contains no private output.
	Problem string
	// IsProbePending is true if the Pod's readiness is unknown, because a probe has not responded yet. Problem is then empty.
	IsProbePending bool
	// StartedAt is when the Pod's sandbox was created, which a boot repeats. It is zero if there is none.
	StartedAt time.Time
	// Restarts is the total restart count of the Pod's containers.
	Restarts int32
	// LacksServer is true if the Pod is unready or has restarted, and the API server or external etcd that it names does not
	// respond.
	LacksServer bool
	// WasOOMKilled is true once for each time that a control-plane Pod has restarted after it ran out of memory.
	WasOOMKilled bool
	// ServerExits counts the exits of the Pod's API server. It is nil if that is unknown, or if the Pod runs none.
	ServerExits *int32
}

// idleWatch holds what ObservePods keeps between calls.
type idleWatch struct {
	// watch stays open if it uses the Pods API, because the kubelet logs five lines for each new watch
	// (pkg/kubelet/apis/pods/server.go).
	watch *kubelet.PodWatch
	// prober keeps running while a probe is pending, because that may take longer to time out than an observation lasts.
	prober *probe.Prober
	// restarts holds each Pod's last restart count, by file name.
	restarts map[string]int32
	// startTimes identifies the sandboxes of those counts.
	startTimes map[string]time.Time
}

func (w *idleWatch) stopWatch() {
	if w.watch != nil {
		w.watch.Stop()
		w.watch = nil
	}
}

func (w *idleWatch) stopProber() {
	if w.prober != nil {
		w.prober.Stop()
		w.prober = nil
	}
}

// ObservePods returns the state of the given Pods, except for those whose state is unknown. It sends no request to an API
// server unless a Pod runs one, or is one of its clients and has a problem. It must not be called concurrently with itself
// or with Close.
func (n *Node) ObservePods(ctx context.Context, manifests render.Manifests) ([]PodObservation, error) {
	if n.idle.prober == nil {
		n.idle.prober = probe.New(context.WithoutCancel(ctx))
		n.idle.prober.FastMode = true
	}
	isWatchReused := n.idle.watch != nil
	observations, err := n.observeWithIdleWatch(ctx, manifests)
	// An open watch can keep the spec that a Pod had before an update in place, so only a new one may report a problem.
	if isWatchReused && slices.ContainsFunc(observations, func(o PodObservation) bool { return o.Problem != "" }) {
		n.idle.stopWatch()
		observations, err = n.observeWithIdleWatch(ctx, manifests)
	}
	if !hasPendingProbe(observations) {
		n.idle.stopProber()
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, idleObservationTimeout)
	defer cancel()
	n.explainProblems(ctx, manifests, observations)
	return observations, nil
}

func (n *Node) observeWithIdleWatch(ctx context.Context, manifests render.Manifests) ([]PodObservation, error) {
	n.config.Heartbeat()
	if n.idle.watch == nil {
		n.idle.watch = n.client.WatchPods(context.WithoutCancel(ctx))
	}
	ctx, cancel := context.WithTimeout(ctx, idleObservationTimeout)
	defer cancel()
	o := n.newObserverWith(n.idle.watch, n.idle.prober)
	defer func() {
		if o.watch.Source() != kubelet.SourcePodsAPI { // Any other watch polls.
			n.idle.stopWatch()
		}
	}()
	if err := n.client.CheckHealthz(ctx); err != nil {
		return nil, err
	}
	o.watch.WaitForSync(ctx)
	o.beginObservation(ctx, n, manifests)
	observations, err := n.observeIdlePods(ctx, o, manifests)
	for end := time.Now().Add(idleObservationTimeout / 2); hasPendingProbe(observations) && time.Now().Before(end) && wait.Sleep(ctx, kubelet.PollInterval/4); {
		observations, err = n.observeIdlePods(ctx, o, manifests)
	}
	if err := cmp.Or(err, o.watch.ShutdownError(), ctx.Err()); err != nil {
		return nil, err
	}
	return observations, nil
}

func hasPendingProbe(observations []PodObservation) bool {
	return slices.ContainsFunc(observations, func(o PodObservation) bool { return o.IsProbePending })
}

func (n *Node) observeIdlePods(ctx context.Context, o *observer, manifests render.Manifests) (observations []PodObservation, err error) {
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, err
	}
	for _, manifest := range manifests {
		_, problem := n.checkPod(ctx, o, manifest)
		if problem == nil && controlplane.HasComponent(manifest.Pod, controlplane.APIServer) {
			problem = o.checkAPIServer()
		}
		if errors.As(problem, new(*kubelet.UnavailableError)) {
			continue
		}
		report := n.newPodReport(ctx, o, manifest, sandboxes, nil)
		observation := PodObservation{Manifest: manifest, StartedAt: report.Since, Restarts: report.Restarts, IsProbePending: errors.Is(problem, probe.ErrNoResult)}
		if problem != nil && !observation.IsProbePending {
			observation.Problem = sanitize.Message(problem.Error(), maxProblemBytes)
		}
		observation.ServerExits = n.countServerExits(ctx, manifest, sandboxes)
		observations = append(observations, observation)
	}
	return observations, nil
}

// countServerExits returns PodObservation.ServerExits. The restart count alone would be late by the kubelet's backoff, which
// lasts for up to five minutes.
func (n *Node) countServerExits(ctx context.Context, manifest render.Manifest, sandboxes []*criv1.PodSandbox) *int32 {
	server, isServer := controlplane.Find(manifest.Pod, controlplane.APIServer)
	sandbox := n.findNewestSandbox(manifest, sandboxes)
	if !isServer || sandbox == nil {
		return nil
	}
	containers, _ := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id}) // The map is empty after an error.
	container := containers[server.Container.Name]
	if container == nil {
		return nil
	}
	exits := kubelet.RestartCount(container)
	if container.State == criv1.ContainerState_CONTAINER_EXITED {
		exits++
	}
	return &exits
}

// explainProblems sets LacksServer and WasOOMKilled.
func (n *Node) explainProblems(ctx context.Context, manifests render.Manifests, observations []PodObservation) {
	previous := n.idle.restarts
	previousStarts := n.idle.startTimes
	n.idle.startTimes = map[string]time.Time{}
	n.idle.restarts = map[string]int32{}
	for i, observation := range observations {
		n.idle.restarts[observation.Manifest.File] = observation.Restarts
		restarts, isKnown := previous[observation.Manifest.File]
		if observation.Problem != "" || (isKnown && restarts != observation.Restarts) {
			observations[i].LacksServer = lacksServer(ctx, observation.Manifest, manifests)
		}
		isNew := !isKnown || !previousStarts[observation.Manifest.File].Equal(observation.StartedAt)
		n.idle.startTimes[observation.Manifest.File] = observation.StartedAt
		switch {
		case len(controlplane.Detect(observation.Manifest.Pod)) == 0:
		case isKnown && observation.Restarts > restarts:
			observations[i].WasOOMKilled = n.wasOOMKilled(ctx, observation.Manifest, time.Time{})
		case isNew && observation.Restarts > 0: // A health check tolerates a single crash, and the agent may have been stopped.
			observations[i].WasOOMKilled = n.wasOOMKilled(ctx, observation.Manifest, time.Now().Add(-CrashWindow))
		}
	}
}

// wasOOMKilled reports whether the last container of a Pod that has exited ran out of memory since a time. The kubelet keeps that container
// after it has started the next one (pkg/kubelet/pod_container_deletor.go), and the CRI defines the reason (ContainerStatus in
// k8s.io/cri-api/pkg/apis/runtime/v1/api.proto).
func (n *Node) wasOOMKilled(ctx context.Context, manifest render.Manifest, since time.Time) bool {
	exits, _ := n.TemporaryPods.ExitedContainers(ctx, manifest) // Without the reason, the restart counts like any other.
	for _, exit := range exits {
		if exit.Reason == "OOMKilled" && !exit.FinishedAt.Before(since) {
			return true
		}
	}
	return false
}

// lacksServer reports whether the API server that a client names is unready, or whether no external etcd of an API server
// accepts connections.
func lacksServer(ctx context.Context, manifest render.Manifest, all render.Manifests) bool {
	for _, component := range controlplane.Detect(manifest.Pod) {
		if controlplane.IsAPIClient(component.Name) {
			return checkAPIServerReady(ctx, controlplane.ReadClientServer(manifest.Pod, component)) != nil
		}
		if _, _, hasLocalEtcd := controlplane.FindLocalEtcd(all.ListPods(), component); component.Name == controlplane.APIServer && !hasLocalEtcd {
			servers := component.EtcdServers()
			return len(servers) > 0 && !slices.ContainsFunc(servers, func(server string) bool { return acceptsConnections(ctx, server) })
		}
	}
	return false
}

func acceptsConnections(ctx context.Context, server string) bool {
	address, err := url.Parse(server)
	if err != nil {
		return false
	}
	dialer := net.Dialer{Timeout: time.Second}
	conn, err := dialer.DialContext(ctx, "tcp", address.Host)
	if err != nil {
		return false
	}
	return conn.Close() == nil
}
