// Package health says why this node is not running these Pods, or nil.
//
// The result does not depend on the API server. It comes from the kubelet's healthz, the kubelet's list of Pods, and the container runtime's sandboxes.
// If the kubelet shows no Pods, the runtime's containers and the Pods' own probes are used instead. If the node runs an API server, that has to be ready
// too. A Pod counts only if it has the perch/digest and perch/attempt of its manifest, so an old Pod is never mistaken for the new one.
package health

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Want is what a node should run.
type Want struct {
	Running render.Manifests // as they are in place, with their stamps
	Gone    render.Manifests // as they were in place: no sandbox of these may be left
	Whole   bool             // these are all that the node should run: its configured API server has to be ready too

	Ending   time.Duration // how long predecessors may take to end: added to the deadline
	Patience time.Duration // how long to wait for the Pods to get healthy; 0: the configured deadline
}

// UnhealthyError is Wait's error if the node could be observed, and does not run what it should. Any other error says nothing about the Pods.
type UnhealthyError struct {
	Reason  string
	Outside bool // the cause is outside the revision: a registry is down, or the disk is full
}

func (v *UnhealthyError) Error() string { return v.Reason }

// Config says where a node's evidence is, and how long to wait for it.
type Config struct {
	NodeName     string            // the kubelet's; part of a static Pod's name
	NodeIP       string            // the kubelet's: where it sends the probes of Pods on the host's network; empty: 127.0.0.1
	Healthz      string            // the kubelet's, a URL
	PodsAPI      string            // path of the kubelet's pods-api.sock
	KubeletAPI   kubelet.APIConfig // asked where there is no Pods API, before Kubernetes 1.37; zero: it is not asked
	StaticPodURL string            // the kubelet's; empty: it has none
	CRI          string            // the container runtime's endpoint, unix:///…
	APIServer    string            // URL of an API server to ask; empty: the one among the Pods, if there is one
	Deadline     time.Duration     // for the Pods to get healthy, of observed time
	Soak         time.Duration     // for the Pods to stay healthy, with no restart
	FileCheck    time.Duration     // the kubelet's fileCheckFrequency: how often it lists the folder again

	Alert     func(message string) // reports problems that need a person, each once; may be nil
	StopStuck bool                 // stop an old sandbox that the kubelet has lost track of, instead of only reporting it
	Memory    string               // a file that remembers which kubelet has reached its API server; empty: forgotten at exit

	// Alive, if not nil, feeds the watchdog. It is called in each round of each loop, and before each step that has a timeout. So at most kubelet.StopSandboxTimeout
	// and a second lie between two calls. Background work must not call it: a Report, a meter, the watch or the probes would hide a loop that hangs.
	Alive func()
}

// Node asks one node. Close it after use.
type Node struct {
	config Config
	limits limits
	client *kubelet.Client

	// kubeconfig finds the file that says which API server the kubelet uses; empty: there is none. A test has one of its own.
	kubeconfig func() string

	nodeName atomic.Value // a string: the node's name in the kubelet's Pods, which overrides the configured one
	rested   atomic.Int32 // an evidence
	alerted  sync.Map     // by message, without its digits

	mutex  sync.Mutex // guards what has been learnt over time
	memory memory
}

// New prepares the connections; nothing is asked yet, and neither socket has to exist.
func New(config Config) (*Node, error) {
	if config.Alive == nil {
		config.Alive = func() {}
	}
	n := &Node{config: config, limits: usual}
	client, err := kubelet.NewClient(kubelet.Config{
		NodeName:   config.NodeName,
		Healthz:    config.Healthz,
		PodsAPI:    config.PodsAPI,
		KubeletAPI: config.KubeletAPI,
		CRI:        config.CRI,
		Alertf:     n.alert,
	})
	if err != nil {
		return nil, err
	}
	n.client = client
	n.kubeconfig = client.KubeconfigPath
	return n, nil
}

// Close ends the connections.
func (n *Node) Close() error { return n.client.Close() }

// Runtime is the connection to the container runtime, for other packages. It ends with Close.
func (n *Node) Runtime() *grpc.ClientConn { return n.client.RuntimeConn() }

// KubeletVersion returns the version of the running kubelet, such as v1.37.2.
func (n *Node) KubeletVersion(ctx context.Context) (string, error) { return n.client.Version(ctx) }

// ErrInitialising means that the kubelet has not reached its API server since it started.
var ErrInitialising = kubelet.ErrInitializing

// Answers returns nil if a health check is possible. Otherwise no change is begun, since neither it nor its rollback could be verified. ErrInitialising
// means that the kubelet has not reached its API server since it started, or that an older kubelet may not have: it then starts new Pods, but stops no
// old ones. ErrOtherName means that the kubelet has another name for this node. A shutdown of the machine is an error too.
//
// The manifests in place say where the API server is, if Config.APIServer does not.
func (n *Node) Answers(ctx context.Context, inPlace render.Manifests) error {
	return n.waitsForSources(n.answers(ctx, inPlace))
}

func (n *Node) answers(ctx context.Context, inPlace render.Manifests) error {
	n.config.Alive()
	if err := n.client.CheckHealthz(ctx); err != nil {
		return err
	}
	pods, older, answer := n.client.DiscoverPods(ctx)
	if older {
		answer = nil // its /pods may say nothing while the API server is away
	}
	if answer != nil && !kubelet.IsInitializing(answer) {
		return fmt.Errorf("%w (%s)", kubelet.WrapPodsAPIError(answer), n.config.PodsAPI)
	}
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return err
	}
	if err := n.sameName(pods, sandboxes); err != nil {
		return err
	}
	if answer != nil {
		return fmt.Errorf("%w (%s)", kubelet.WrapPodsAPIError(answer), n.config.PodsAPI)
	}
	for _, pod := range pods {
		if err := kubelet.CheckNodeShutdown(pod); err != nil {
			return kubelet.WrapShutdownError(err)
		}
	}
	if older {
		return n.initialising(apiServerReady(ctx, n.apiServerURL(inPlace)))
	}
	return nil
}

// Wait returns nil once the wanted Pods have been healthy, without a restart, for the soak time. It returns an UnhealthyError at the deadline, or at
// once if waiting cannot help. Other errors mean that the node could not be observed for a long time, or that the context has ended.
func (n *Node) Wait(ctx context.Context, want Want) error {
	l := n.newObserver(ctx)
	defer l.end()
	evaluator := newEvaluator(n.config, want, time.Now())
	for {
		restarts, unhealthy := n.look(ctx, want, l)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if done, err := evaluator.judge(restarts, unhealthy, time.Now()); done {
			return err
		}
		if !l.watch.WaitForChange(ctx) {
			return context.Cause(ctx)
		}
	}
}

// look gathers all evidence once, the strongest first. It returns how often the wanted Pods' containers have restarted,
// and what is wrong.
func (n *Node) look(ctx context.Context, want Want, l *observer) (int32, error) {
	l.alive()
	if err := n.client.CheckHealthz(ctx); err != nil {
		return 0, err
	}
	healthy, unhealthy := n.running(ctx, l, want.Running)
	l.alive()
	sandboxes, err := n.client.ListReadySandboxes(ctx) // after the Pods, so that the sandboxes are not the older answer
	if err == nil {
		n.unstick(ctx, l, want, sandboxes)
	}
	l.alive()
	if err := l.watch.ShutdownError(); err != nil { // after the Pods: what was wrong with them may have come of it
		return 0, err
	}
	if unhealthy != nil {
		return 0, unhealthy
	}
	if err != nil {
		return 0, err
	}
	if err := n.onlyThese(healthy, want.Gone, sandboxes); err != nil {
		return 0, err
	}
	var restarts int32
	for _, pod := range healthy {
		restarts += pod.restarts
	}
	return restarts, n.apiServer(ctx, want)
}
