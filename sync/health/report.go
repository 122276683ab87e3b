package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Report is a snapshot of a node for display. It is not a health check result, which requires a soak.
type Report struct {
	// Kubelet is the status of the kubelet's healthz endpoint.
	Kubelet EndpointStatus `json:"kubelet"`
	// Runtime is the status of the container runtime.
	Runtime EndpointStatus `json:"runtime"`
	// APIServer is the status of the API server. It is nil if no API server is known.
	APIServer *EndpointStatus `json:"apiServer,omitempty"`
	// Lockout is nil unless the kubelet's API server denies the kubelet, or has a certificate that the kubelet rejects.
	Lockout *EndpointStatus `json:"lockout,omitempty"`
	// Evidence describes the least reliable source used for any Pod. It is empty if no source was available.
	Evidence string `json:"evidence,omitempty"`
	// Pods has one entry per manifest, in the order of the manifests.
	Pods []PodReport `json:"pods"`
	// StaticPodURL is nil if the kubelet has no staticPodURL.
	StaticPodURL *URLReport `json:"staticPodURL,omitempty"`
}

// EndpointStatus is the result of checking one endpoint.
type EndpointStatus struct {
	Address string `json:"address"`
	Healthy bool   `json:"well"`
	// Reason explains in one line why the endpoint is not healthy.
	Reason string `json:"why,omitempty"`
}

// PodReport describes the Pod that is running for one manifest.
type PodReport struct {
	File string `json:"file"`
	// Pod is the namespace/name of the Pod, without the node name suffix.
	Pod  string `json:"pod"`
	Wave int    `json:"wave"`
	// Owned is true if perch wrote the manifest, so that its Pod carries perch's annotations.
	Owned bool `json:"owned"`
	// DesiredDigest is the digest of the installed manifest.
	DesiredDigest string `json:"wanted"`
	// RunningDigest is the perch/digest of the running Pod. It is empty if the Pod has none, no Pod is running, or the
	// digest is unknown.
	RunningDigest string `json:"running,omitempty"`
	// UID is the UID of the running Pod. It is empty if no Pod is running or the UID is unknown.
	UID string `json:"uid,omitempty"`
	// Ready is true if the installed manifest's Pod is healthy and no other version of it is running.
	Ready bool `json:"ready"`
	// Known is false if readiness could not be determined.
	Known bool `json:"known"`
	// Reason explains in one line why the Pod is not ready, or why its readiness is unknown.
	Reason string `json:"why,omitempty"`
	// Output is the output of a program that is failing, or has crashed within CrashWindow. It may contain secrets, so it must not
	// be published or logged.
	Output string `json:"output,omitempty"`
	// Since is when the running Pod started. Container restarts do not affect it.
	Since time.Time `json:"since,omitzero"`
	// Restarts is the total restart count of the Pod's containers.
	Restarts int32 `json:"restarts"`
	// Evidence describes the source of the Pod's status.
	Evidence string `json:"evidence,omitempty"`
	// Note holds caveats that are not apparent from comparing the digests.
	Note string `json:"note,omitempty"`
}

// limits holds the timeouts and thresholds of health checks.
type limits struct {
	// maxCrashes is the number of observed crashes of a container at which its Pod fails permanently.
	maxCrashes int

	// syncTimeout limits the wait for the kubelet's list of Pods. It is longer than the poll timeout, so that there is
	// time to fall back to the container runtime.
	syncTimeout time.Duration
	// baselineTimeout limits how long UnhealthyPods waits for all Pods to be healthy.
	baselineTimeout time.Duration
	// kubeletStartTimeout is the age up to which a kubelet counts as starting.
	kubeletStartTimeout time.Duration
	// meterTimeout limits one probe of the downtime measurement.
	meterTimeout time.Duration
	// reportTimeout limits a whole report.
	reportTimeout time.Duration
	// reportStepTimeout limits one request or snapshot within a report.
	reportStepTimeout time.Duration
}

var defaultLimits = limits{
	maxCrashes:          3,
	syncTimeout:         kubelet.DefaultPollTimeout + 250*time.Millisecond,
	baselineTimeout:     defaultBaselineTimeout,
	kubeletStartTimeout: KubeletStartTimeout,
	meterTimeout:        defaultMeterTimeout,
	reportTimeout:       3 * time.Second,
	reportStepTimeout:   1500 * time.Millisecond,
}

// Report returns the current state of the given Pods. It takes at most 3 seconds, even if the kubelet, the runtime or
// the API server hangs, and usually much less. Failures are recorded in the report; an error is returned only if the
// context is canceled.
//
// Report does not interfere with a concurrent Wait and does not change Evidence.
func (n *Node) Report(ctx context.Context, manifests render.Manifests) (Report, error) {
	return n.report(ctx, manifests, true)
}

// ReportLocally is like Report, but probes only this node's own programs, so that idle agents put no load on the cluster. It
// cannot see a lockout, but a kubelet that is locked out cannot authorize the readers of such a report either.
func (n *Node) ReportLocally(ctx context.Context, manifests render.Manifests) (Report, error) {
	return n.report(ctx, manifests, false)
}

func (n *Node) report(ctx context.Context, manifests render.Manifests, queriesCluster bool) (Report, error) {
	reportCtx, cancel := context.WithTimeout(ctx, n.limits.reportTimeout)
	defer cancel()
	// The observer does not use the report's timeout, so that the cached Pods stay valid until the end.
	o := n.newObserver(ctx)
	defer o.stop()
	o.heartbeat = func() {}
	o.prober.FastMode = true
	stepCtx, cancelStep := context.WithTimeout(reportCtx, n.limits.reportStepTimeout)
	defer cancelStep()
	var lockout *EndpointStatus
	var lockoutCheck sync.WaitGroup
	o.beginObservation(stepCtx, n, manifests)
	url := n.apiServerURL(manifests)
	if queriesCluster {
		lockoutCheck.Go(func() { lockout = n.reportLockout(stepCtx) })
	} else if !slices.ContainsFunc(manifests, func(m render.Manifest) bool { return controlplane.HasComponent(m.Pod, controlplane.APIServer) }) {
		url = "" // health.apiServer names another machine.
		o.checkAPIServer = func() error { return nil }
	}
	healthzErr := n.waitForKubelet(reportCtx, stepCtx, o)
	current := n.takeSnapshot(reportCtx, o, manifests, healthzErr)
	for current.hasPendingProbe && wait.Sleep(reportCtx, n.limits.reportStepTimeout/10) {
		next := n.takeSnapshot(reportCtx, o, manifests, healthzErr)
		// Discard a snapshot that was cut short. The deadline is compared as well, because a server-side timeout may
		// arrive just before the context expires.
		if deadline, _ := reportCtx.Deadline(); reportCtx.Err() == nil && time.Now().Before(deadline) {
			current = next
		}
	}
	lockoutCheck.Wait()
	if ctx.Err() != nil {
		return Report{}, context.Cause(ctx)
	}
	report := Report{
		Kubelet:  newEndpointStatus(n.config.Healthz, healthzErr),
		Runtime:  newEndpointStatus(n.config.CRI, current.runtimeErr),
		Lockout:  lockout,
		Evidence: current.weakestSource.String(),
		Pods:     current.pods,
	}
	if url != "" {
		report.APIServer = new(newEndpointStatus(url, o.checkAPIServer()))
	}
	report.StaticPodURL = n.reportStaticPodURL(reportCtx)
	return report, nil
}

// waitForKubelet waits until the source of Pod status is known, and checks the API server concurrently. It returns the
// result of the kubelet's healthz check, and stops waiting if that check fails.
func (n *Node) waitForKubelet(reportCtx, stepCtx context.Context, o *observer) error {
	syncCtx, cancel := context.WithTimeout(reportCtx, n.limits.syncTimeout)
	defer cancel()
	var healthzErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		if healthzErr = n.client.CheckHealthz(stepCtx); healthzErr != nil {
			cancel()
		}
	})
	wg.Go(func() { o.checkAPIServer() }) //nolint:errcheck // The observer caches the result.
	o.watch.WaitForSync(syncCtx)
	wg.Wait()
	return healthzErr
}

// snapshot is the result of checking every Pod once.
type snapshot struct {
	pods []PodReport
	// runtimeErr is nil if the container runtime responded.
	runtimeErr error
	// weakestSource is the least reliable source used for any Pod.
	weakestSource kubelet.Source
	// hasPendingProbe is true if a probe has no result yet.
	hasPendingProbe bool
}

// takeSnapshot checks each Pod once, using the most reliable source available.
func (n *Node) takeSnapshot(ctx context.Context, o *observer, manifests render.Manifests, healthzErr error) snapshot {
	ctx, cancel := context.WithTimeout(ctx, n.limits.reportStepTimeout)
	defer cancel()
	result := snapshot{pods: []PodReport{}}
	pods := make([]runningPod, len(manifests))
	problems := make([]error, len(manifests))
	sources := make([]kubelet.Source, len(manifests))
	for i, manifest := range manifests {
		problems[i] = healthzErr
		if healthzErr == nil {
			sources[i] = o.watch.Source()
			pods[i], problems[i] = n.checkPod(ctx, o, manifest)
		}
	}
	// List the sandboxes after the Pods, so that they are at least as recent as the Pod status.
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	result.runtimeErr = err
	for i, manifest := range manifests {
		problems[i] = cmp.Or(problems[i], err)
		if problems[i] == nil {
			problems[i] = n.checkSandboxAndAPIServer(o, pods[i], sandboxes)
		}
		report := n.newPodReport(ctx, o, manifest, sandboxes, err)
		report.setReadiness(manifest, problems[i], sources[i])
		report.Output = n.readOutput(ctx, report, problems[i])
		result.pods = append(result.pods, report)
		result.weakestSource = max(result.weakestSource, sources[i])
		result.hasPendingProbe = result.hasPendingProbe || errors.Is(problems[i], probe.ErrNoResult)
	}
	return result
}

// setReadiness records whether the Pod is ready and which source that is based on.
func (p *PodReport) setReadiness(manifest render.Manifest, problem error, source kubelet.Source) {
	p.Ready = problem == nil
	p.Known = !errors.As(problem, new(*kubelet.UnavailableError)) && !errors.Is(problem, probe.ErrNoResult)
	p.Reason = summarizeError(problem)
	p.Evidence = source.String()
	switch {
	case p.Owned && manifest.Stamp.Digest != manifest.Digest:
		p.Note = "edited since perch wrote it: its perch/digest does not match its content"
	case p.Owned:
	case p.Ready && source == kubelet.SourceRuntime:
		p.Note = "not yet written by perch: without a perch/digest, the running Pod is matched by name only"
	case p.Ready:
		p.Note = "not yet written by perch: without a perch/digest, the running Pod is matched by its UID to the manifest that the kubelet last read"
	default:
		p.Note = "not yet written by perch: it has no perch/digest to compare with the running Pod"
	}
}

func newEndpointStatus(address string, err error) EndpointStatus {
	return EndpointStatus{Address: address, Healthy: err == nil, Reason: summarizeError(err)}
}

// summarizeError formats an error for a table cell. Messages from Pods and servers are untrusted and may be long.
func summarizeError(err error) string {
	if err == nil {
		return ""
	}
	return sanitize.Message(err.Error(), 500)
}
