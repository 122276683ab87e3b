package health

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Report is a snapshot of a node, for people. It is no health check result, which needs a soak.
type Report struct {
	Kubelet   Witness     `json:"kubelet"`             // its healthz
	Runtime   Witness     `json:"runtime"`             // the container runtime
	APIServer *Witness    `json:"apiServer,omitempty"` // nil: none is known
	Evidence  string      `json:"evidence,omitempty"`  // the weakest that any Pod was judged by; empty: nothing could be learnt
	Pods      []PodReport `json:"pods"`                // one a manifest, in their order

	StaticPodURL *URLReport `json:"staticPodURL,omitempty"` // nil: the kubelet has none
}

// Witness is a service that was asked, and its answer.
type Witness struct {
	Address string `json:"address"`
	Healthy bool   `json:"well"`
	Why     string `json:"why,omitempty"` // not, in one line
}

// PodReport is what runs of one manifest.
type PodReport struct {
	File     string    `json:"file"`
	Pod      string    `json:"pod"` // namespace/name, without the node's name
	Wave     int       `json:"wave"`
	Owned    bool      `json:"owned"`              // perch has written this manifest, and a Pod of it says so
	Wanted   string    `json:"wanted"`             // the digest of what is in place
	Running  string    `json:"running,omitempty"`  // perch/digest of what runs; empty: it has none, nothing runs, or that is not known
	UID      string    `json:"uid,omitempty"`      // of what runs; empty: nothing does, or that is not known
	Ready    bool      `json:"ready"`              // what is in place runs, alone, and is healthy
	Known    bool      `json:"known"`              // that it is ready or not; else Why says what could not be learnt
	Why      string    `json:"why,omitempty"`      // it is not ready, in one line
	Since    time.Time `json:"since,omitzero"`     // when that which runs was started; restarts of its containers do not count
	Restarts int32     `json:"restarts"`           // of its containers, in all
	Evidence string    `json:"evidence,omitempty"` // what it was judged by
	Note     string    `json:"note,omitempty"`     // what a comparison of the digests does not say
}

// limits are the timeouts and thresholds of health checks.
type limits struct {
	crashes int // that are seen of a container, until its Pod is given up

	sight     time.Duration // for the kubelet to show its Pods; longer than a poll, so that the runtime is tried next
	unhealthy time.Duration // a look before a change, for all to be healthy
	meter     time.Duration // one question of a meter

	report time.Duration // all of a report
	ask    time.Duration // in it, one question or look
}

var usual = limits{crashes: 3, sight: kubelet.DefaultPollTimeout + time.Second/4, unhealthy: unhealthyTime, meter: meterTimeout, report: 3 * time.Second, ask: 3 * time.Second / 2}

// Report says what this node runs of a set right now. It takes 3 s at most, even if the kubelet, the runtime or the API server hang, and usually far
// less. What cannot be learnt is noted for each Pod; the only error is the context's.
//
// It does not disturb a Wait in progress, or change Evidence.
func (n *Node) Report(ctx context.Context, set render.Manifests) (Report, error) {
	bounded, cancel := context.WithTimeout(ctx, n.limits.report)
	defer cancel()
	l := n.newObserver(ctx) // not bounded: what the kubelet has shown is good to the end
	defer l.end()
	l.alive, l.prober.Hasty = func() {}, true
	asking, asked := context.WithTimeout(bounded, n.limits.ask)
	defer asked()
	l.begin(asking, n, set)
	healthzErr := n.askKubelet(bounded, asking, l)
	now := n.glance(bounded, l, set, healthzErr)
	for now.unsure && wait.For(bounded, n.limits.ask/10) {
		next := n.glance(bounded, l, set, healthzErr)
		// Else the round was cut short. A server's own timeout may arrive just before the context's.
		if over, _ := bounded.Deadline(); bounded.Err() == nil && time.Now().Before(over) {
			now = next
		}
	}
	if ctx.Err() != nil {
		return Report{}, context.Cause(ctx)
	}
	report := Report{
		Kubelet: witness(n.config.Healthz, healthzErr), Runtime: witness(n.config.CRI, now.runtime),
		Evidence: now.weakest.String(), Pods: now.pods,
	}
	if url := n.apiServerURL(set); url != "" {
		report.APIServer = new(witness(url, l.apiServer()))
	}
	report.StaticPodURL = n.reportURL(bounded)
	return report, nil
}

// askKubelet waits until it is known what Pods can be judged by, and has the API server asked meanwhile. It returns what the
// kubelet's healthz said; a kubelet that does not answer is not waited for.
func (n *Node) askKubelet(bounded, asking context.Context, l *observer) error {
	seeing, cancel := context.WithTimeout(bounded, n.limits.sight)
	defer cancel()
	var healthzErr error
	var goes sync.WaitGroup
	goes.Go(func() {
		if healthzErr = n.client.CheckHealthz(asking); healthzErr != nil {
			cancel()
		}
	})
	goes.Go(func() { l.apiServer() }) //nolint:errcheck // it is remembered
	l.watch.WaitForSync(seeing)
	goes.Wait()
	return healthzErr
}

type snapshot struct {
	pods    []PodReport
	runtime error          // nil: it answers
	weakest kubelet.Source // of any Pod
	unsure  bool           // a probe has no result yet
}

// glance looks at each Pod once, by the best evidence there is.
func (n *Node) glance(ctx context.Context, l *observer, set render.Manifests, healthzErr error) snapshot {
	ctx, cancel := context.WithTimeout(ctx, n.limits.ask)
	defer cancel()
	now := snapshot{pods: []PodReport{}}
	pods, unhealthy, by := make([]running, len(set)), make([]error, len(set)), make([]kubelet.Source, len(set))
	for i, manifest := range set {
		if unhealthy[i] = healthzErr; healthzErr == nil {
			by[i] = l.watch.Source()
			pods[i], unhealthy[i] = n.runs(ctx, l, manifest)
		}
	}
	sandboxes, err := n.client.ListReadySandboxes(ctx) // after the Pods: see look
	now.runtime = err
	for i, manifest := range set {
		unhealthy[i] = cmp.Or(unhealthy[i], err)
		if unhealthy[i] == nil {
			unhealthy[i] = n.wholly(l, pods[i], sandboxes)
		}
		report := n.whatRuns(ctx, l, manifest, sandboxes, err)
		report.judge(manifest, unhealthy[i], by[i])
		now.pods = append(now.pods, report)
		now.weakest = max(now.weakest, by[i])
		now.unsure = now.unsure || errors.Is(unhealthy[i], probe.ErrNoResult)
	}
	return now
}

// judge writes down whether a Pod is ready, and what that rests on.
func (p *PodReport) judge(manifest render.Manifest, unhealthy error, by kubelet.Source) {
	p.Ready = unhealthy == nil
	p.Known = !errors.As(unhealthy, new(*kubelet.UnavailableError)) && !errors.Is(unhealthy, probe.ErrNoResult)
	p.Why, p.Evidence = oneLine(unhealthy), by.String()
	switch {
	case p.Owned && manifest.Stamp.Digest != manifest.Digest:
		p.Note = "edited since perch wrote it: the perch/digest that it still has is not that of its content"
	case p.Owned:
	case p.Ready && by == kubelet.SourceRuntime:
		p.Note = "not perch's yet: without a perch/digest all that is known is that a Pod of this name runs that has none either"
	case p.Ready:
		p.Note = "not perch's yet: without a perch/digest all that is known is that what runs is, by its UID, what the kubelet has read last"
	default:
		p.Note = "not perch's yet: it has no perch/digest to compare what runs with"
	}
}

func witness(address string, err error) Witness {
	return Witness{Address: address, Healthy: err == nil, Why: oneLine(err)}
}

// oneLine is an error for a table: what Pods and servers say of themselves may be long, and may be anything.
func oneLine(err error) string {
	if err == nil {
		return ""
	}
	return sanitize.Message(err.Error(), 500)
}
