// Package health checks whether a node is running a set of static Pods.
//
// The checks work without the API server. They use the kubelet's healthz endpoint, the kubelet's list of Pods, and the
// container runtime's sandboxes. If the kubelet does not expose its Pods, they fall back to the runtime's containers
// and run the Pods' probes directly. If the node runs an API server, it must be ready too. A Pod counts only if its
// perch/digest and perch/attempt annotations match its manifest, so an old Pod is never mistaken for a new one.
package health

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// DesiredState is the state that a health check waits for.
type DesiredState struct {
	// Running holds the installed manifests, including their stamps, whose Pods must be healthy.
	Running render.Manifests
	// Removed holds previously installed manifests whose Pods must have no sandbox left.
	Removed render.Manifests
	// IsComplete is true if Running holds all of the node's Pods. The configured API server must then be ready too.
	IsComplete bool
	// SkipsSoak is true if the Pods only have to become healthy, because a later check covers Config.Soak.
	SkipsSoak bool
	// MinSoak extends Config.Soak.
	MinSoak time.Duration
	// EarlyProbes, if not nil, lets a Pod count as healthy before the kubelet has run its startup probe.
	EarlyProbes *EarlyProbes
	// ShortSoak, if not zero, suffices in place of a longer soak, unless the Pods have been healthy and then were not.
	ShortSoak time.Duration
	// FailsOnExit is the file of an etcd whose first crash ends the check. It may be empty.
	FailsOnExit string
	// Kubelet, if not the zero value, limits FailsOnExit to the lifetime of that process.
	Kubelet kubelet.Process

	// TerminationTimeout is how long old Pods may take to terminate. It is added to the deadline.
	TerminationTimeout time.Duration
	// Timeout is how long to wait for the Pods to become healthy. It defaults to Config.Deadline.
	Timeout time.Duration
	// AwaitsStartup lets the startup probes of the control plane extend Timeout, as they always extend Config.Deadline.
	AwaitsStartup bool

	// OnAPIServerReady, if not nil, is called whenever the API server among Running is observed to be ready, even if other
	// Pods are not.
	OnAPIServerReady func()
	// KubeletView, if not nil, is what the kubelet must still get from the API server among Running.
	KubeletView *kubeapi.KubeletView
	// CheckCluster, if not nil, is called after each observation.
	CheckCluster ClusterCheck
	// OnObserved, if not nil, is called after each observation with the healthy Pods, and with whether nothing else is amiss.
	OnObserved func(healthy render.Manifests, isHealthy bool)
	// OnUnhealthy, if not nil, is called after each observation that finds a problem. Its error ends the health check.
	OnUnhealthy func(context.Context) error
}

// ClusterCheck keeps a health check from succeeding until it returns true, and ends it with an error. isHealthy is the result
// of the observation, and countRestarts returns the restart count of the Pod that runs under a manifest's name.
type ClusterCheck func(ctx context.Context, isHealthy bool, countRestarts func(render.Manifest) int32) (bool, error)

// UnhealthyError is returned by Wait if the node was observed and did not reach the desired state. Other errors from
// Wait imply nothing about the Pods.
type UnhealthyError struct {
	Reason string
	// Output is the failing program's own output if it may contain secrets, in which case Reason omits it.
	Output string
	// IsExternal is true if the cause is unrelated to the revision, such as a registry outage or a full disk.
	IsExternal bool
	// IsPermanent is true if the check has ended before its deadline, because a Pod keeps crashing or cannot start.
	IsPermanent bool
	// Check names the check of the cluster that has failed. It is empty if the node itself is unhealthy.
	Check string
}

func (e *UnhealthyError) Error() string { return e.Reason }

// Config holds the endpoints and timeouts for health checks.
type Config struct {
	// NodeName is the kubelet's node name, which is part of every static Pod's name.
	NodeName string
	// NodeIP is the address to which the kubelet sends the probes of host network Pods. It defaults to 127.0.0.1.
	NodeIP string
	// Healthz is the URL of the kubelet's healthz endpoint.
	Healthz string
	// PodsAPI is the path of the kubelet's pods-api.sock.
	PodsAPI string
	// KubeletDirs lists the directories in which the kubelet creates files for each Pod.
	KubeletDirs []string
	// KubeletAPI configures the /pods endpoint, the fallback before Kubernetes 1.37. The zero value disables it.
	KubeletAPI kubelet.APIConfig
	// StaticPodURL is the kubelet's staticPodURL, if it has one.
	StaticPodURL string
	// CRI is the endpoint of the container runtime, such as unix:///run/containerd/containerd.sock.
	CRI string
	// APIServer is the URL of the API server to check. It defaults to the API server among the Pods, if any.
	APIServer string
	// Deadline is how long the Pods may take to become healthy. It counts only while the node can be observed.
	Deadline time.Duration
	// Soak is how long the Pods must stay healthy without a restart.
	Soak time.Duration
	// FileCheckFrequency is the interval at which the kubelet relists the manifest directory.
	FileCheckFrequency time.Duration

	// KubeletKubeconfig is the path of the kubelet's kubeconfig while no kubelet runs. It is empty for a standalone kubelet.
	KubeletKubeconfig string
	// RotatedCertificate is the file in which the kubelet rotates its client certificate. It is empty if rotation is disabled.
	RotatedCertificate string
	// ListPeers returns the URLs of the API servers on other nodes, assuming the given port where it is unknown. It may be nil.
	ListPeers func(port string) []string

	// GetPod reads a Pod from the API server with the given kubeconfig. It is used for the readiness of regular Pods if
	// the kubelet does not expose its Pods, and may be nil.
	GetPod func(ctx context.Context, kubeconfig string, name types.NamespacedName) (*corev1.Pod, error)

	// Alert is called once for each problem that needs an operator. It may be nil.
	Alert func(message string)
	// Faults learns of an API server whose address is unknown. It may be nil.
	Faults *faults.Set
	// StopStuck enables stopping old sandboxes that the kubelet has lost track of. Otherwise they are only reported.
	StopStuck bool
	// KubeletStateFile is the file that records which kubelet process has reached its API server. If it is empty, that
	// information is not persisted.
	KubeletStateFile string

	// Heartbeat feeds the watchdog, and may be nil. It is called in every loop iteration and before every step with a
	// timeout, so calls are at most 40 seconds apart, which a check of admission may take. Background work (reports,
	// downtime measurement, the watch and probes) must not call it, because that would mask a hung loop.
	Heartbeat func()
}

// Node checks the health of the local node. It must be closed after use.
type Node struct {
	*connection
	limits  limits
	sources *podSources

	TemporaryPods *TemporaryPods
	NormalPods    *NormalPods
	Leases        *Leases
	ClusterProber *ClusterProber

	// evidence holds the kubelet.Source that Evidence describes.
	evidence atomic.Int32
	// alerted is the set of alert messages that have been sent, with their digits removed.
	alerted sync.Map

	idle idleWatch
}

// New returns a Node. It connects lazily, so the sockets need not exist yet.
func New(config Config) (*Node, error) {
	if config.Heartbeat == nil {
		config.Heartbeat = func() {}
	}
	n := newNode(config)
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
	n.kubeconfigPath = client.KubeconfigPath
	n.kubeletVersion = client.Version
	return n, nil
}

// Close closes the connections to the kubelet and the container runtime.
func (n *Node) Close() error {
	n.idle.stopWatch()
	n.idle.stopProber()
	return n.client.Close()
}

// RuntimeConn returns the connection to the container runtime. It is valid until Close is called.
func (n *Node) RuntimeConn() *grpc.ClientConn { return n.client.RuntimeConn() }

// KubeletVersion returns the version of the running kubelet, such as v1.37.2.
func (n *Node) KubeletVersion(ctx context.Context) (string, error) { return n.client.Version(ctx) }

// KubeletProcess returns the process of the running kubelet, or the zero value if it is unknown.
func (n *Node) KubeletProcess() kubelet.Process {
	process, _ := n.client.FindProcess() // The result is then the zero value.
	return process
}

// ErrKubeletInitializing indicates that the kubelet has not reached its API server since it started. In that state it
// starts new Pods but does not terminate old ones.
var ErrKubeletInitializing = kubelet.ErrInitializing

// CheckReachable returns an error if a health check is not possible. No change should start in that case, because
// neither the change nor its rollback could be verified.
//
// It returns ErrKubeletInitializing if the kubelet has not reached its API server since it started, or if that cannot
// be established for a kubelet before 1.37. It returns ErrNodeNameMismatch if the kubelet uses a different node
// name, and also fails while the node is shutting down.
//
// If the kubelet's kubeconfig is unknown, its API server is taken to be Config.APIServer or the one among the installed
// manifests.
func (n *Node) CheckReachable(ctx context.Context, installed render.Manifests) error {
	return n.markStarting(n.addStaticPodURLHint(n.checkReachable(ctx, installed)))
}

func (n *Node) checkReachable(ctx context.Context, installed render.Manifests) error {
	n.config.Heartbeat()
	if err := n.client.CheckHealthz(ctx); err != nil {
		return err
	}
	pods, isLegacy, podsErr := n.client.DiscoverPods(ctx)
	if isLegacy {
		// The /pods endpoint may not respond while the API server is down. The kubelet then returns 200 from its cache for
		// five minutes, and 500 afterward. During startup it returns 403, and caches that for 30 seconds.
		podsErr = nil
	}
	if podsErr != nil && !kubelet.IsInitializing(podsErr) {
		return fmt.Errorf("%w (%s)", kubelet.WrapPodsAPIError(podsErr), n.config.PodsAPI)
	}
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return err
	}
	if err := n.checkNodeName(pods, sandboxes); err != nil {
		return err
	}
	if podsErr != nil {
		return fmt.Errorf("%w (%s)", kubelet.WrapPodsAPIError(podsErr), n.config.PodsAPI)
	}
	for _, pod := range pods {
		if err := kubelet.CheckNodeShutdown(pod); err != nil {
			return kubelet.WrapShutdownError(err)
		}
	}
	n.config.Heartbeat()
	if isLegacy || !n.sources.canReportInitializing(ctx) {
		return n.sources.checkInitialized(ctx, installed, pods, sandboxes)
	}
	return nil
}

// Wait returns nil once the desired Pods have been healthy, without a restart, for the soak time. It returns an
// UnhealthyError at the deadline, or earlier if waiting cannot help. Any other error means that the node could not be
// observed for too long or that the context was canceled.
func (n *Node) Wait(ctx context.Context, desired DesiredState) error {
	o := n.newObserver(ctx)
	defer o.stop()
	o.ignoresBackoff = desired.Timeout > 0
	o.useEarlyProbes(desired.EarlyProbes)
	evaluator := newEvaluator(n.config, desired, time.Now())
	for {
		restarts, problem := n.observe(ctx, desired, o)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if desired.OnObserved != nil {
			desired.OnObserved(o.healthy, problem == nil)
		}
		evaluator.unreported = o.findUnreportedProblem()
		// The checks of the cluster wait for the kubelet, because their timeouts would otherwise end sooner.
		isClusterWorking, err := n.checkCluster(ctx, desired, o, problem == nil && evaluator.unreported == nil)
		if err != nil {
			return n.addCrashLogs(ctx, err, o, desired.Running)
		}
		evaluator.allowStartup(o.startupAllowance, desired)
		if done, err := evaluator.evaluate(restarts, problem, time.Now()); done && (err != nil || isClusterWorking) {
			if err == nil {
				o.handOverUnreportedPods()
			}
			if problem == nil {
				return n.addCrashLogs(ctx, err, o, desired.Running)
			}
			return n.addExitLog(ctx, err, problem)
		}
		if problem != nil && desired.OnUnhealthy != nil {
			if err := desired.OnUnhealthy(ctx); err != nil {
				return err
			}
		}
		if !o.watch.WaitForChange(ctx) {
			return context.Cause(ctx)
		}
	}
}

func (n *Node) checkCluster(ctx context.Context, desired DesiredState, o *observer, isHealthy bool) (bool, error) {
	if desired.CheckCluster == nil {
		return true, nil
	}
	return desired.CheckCluster(ctx, isHealthy, func(manifest render.Manifest) int32 {
		sandboxes, err := n.client.ListReadySandboxes(ctx)
		return n.newPodReport(ctx, o, manifest, sandboxes, err).Restarts
	})
}

// observe checks the node once, starting with the most reliable source. It returns the total restart count of the
// desired Pods and the first problem found.
func (n *Node) observe(ctx context.Context, desired DesiredState, o *observer) (int32, error) {
	o.heartbeat()
	if err := n.client.CheckHealthz(ctx); err != nil {
		o.healthy = nil
		return 0, err
	}
	healthy, problem := n.checkPods(ctx, o, desired.Running)
	if critical := desired.Running.Of(desired.FailsOnExit); critical != nil && o.healthy.Of(critical.File) == nil {
		problem = cmp.Or(n.findEtcdCrash(ctx, *critical, desired.Kubelet), problem)
	}
	o.heartbeat()
	// List the sandboxes after the Pods, so that they are at least as recent as the Pod status.
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err == nil {
		n.handleStuckSandboxes(ctx, o, desired, sandboxes)
	}
	o.heartbeat()
	watchesAPIServer := desired.OnAPIServerReady != nil || desired.KubeletView != nil
	isServing := watchesAPIServer && n.isAPIServerServing(ctx, desired.Running, healthy, sandboxes)
	if isServing && desired.OnAPIServerReady != nil {
		desired.OnAPIServerReady()
	}
	if isServing && desired.KubeletView != nil {
		o.heartbeat()
		// A lockout comes first, because it is also the cause if the controller manager or the scheduler crashes.
		problem = cmp.Or(n.checkLockout(ctx, desired, &o.lockout), problem)
	} else {
		o.lockout = lockoutTracker{}
	}
	// Check for a shutdown after the Pods, because it may be the cause of their problems.
	if err := o.watch.ShutdownError(); err != nil {
		return 0, err
	}
	if problem != nil {
		return 0, problem
	}
	if err != nil {
		return 0, err
	}
	if err := n.checkSandboxes(healthy, desired.Removed, sandboxes); err != nil {
		return 0, err
	}
	var restarts int32
	for _, pod := range healthy {
		restarts += pod.restarts
	}
	return restarts, n.checkAPIServer(ctx, desired)
}

func newNode(config Config) *Node {
	c := &connection{config: config}
	sources := &podSources{connection: c}
	return &Node{
		connection: c, limits: defaultLimits, sources: sources,
		TemporaryPods: &TemporaryPods{c}, NormalPods: &NormalPods{c, sources}, Leases: &Leases{c}, ClusterProber: &ClusterProber{c},
	}
}

// CheckRunning returns an error unless the kubelet and the container runtime respond. Unlike CheckReachable, it accepts a
// kubelet that has not reached its API server, which still starts Pods.
func (n *Node) CheckRunning(ctx context.Context) error {
	if err := n.client.CheckHealthz(ctx); err != nil {
		return err
	}
	_, err := n.client.ListReadySandboxes(ctx)
	return err
}

// Pods returns all Pods that the kubelet lists, including those from the API server.
func (n *Node) Pods(ctx context.Context) ([]*corev1.Pod, error) {
	pods, _, err := n.client.DiscoverPods(ctx)
	return pods, err
}
