package assembly

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/standins"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Kubelet is the agent's interface to the kubelet and the container runtime.
type Kubelet interface {
	rollout.Node
	rollout.Leases
	clusterchecks.Prober
	standins.Inspector
	temppod.Node
	agent.Node
}

// localKubelet is the Kubelet of this machine.
type localKubelet struct {
	*health.Node
	*health.TemporaryPods
	*health.NormalPods
	*health.Leases
	*health.ClusterProber
	accessProber
	puller     *images.Puller
	pullImages func(context.Context, render.Manifests) error
}

// FindMissingImages implements rollout.Node.
func (k localKubelet) FindMissingImages(ctx context.Context, manifests render.Manifests) ([]images.Missing, error) {
	return k.puller.FindMissing(ctx, manifests)
}

// Pull implements rollout.Node.
func (k localKubelet) Pull(ctx context.Context, manifests render.Manifests) error {
	return k.pullImages(ctx, manifests)
}

func (n *Node) openKubelet() (Kubelet, error) {
	if kubelet := n.options.Dependencies.Kubelet; kubelet != nil {
		return kubelet, nil
	}
	healthConfig := HealthConfig(n.config)
	healthConfig.Faults = n.options.Faults
	healthConfig.Alert = func(message string) { n.options.Log.Error(message) }
	healthConfig.Heartbeat = n.heartbeat
	healthConfig.GetPod = fleet.NodePods{Node: n.config.Node.Name, Version: n.options.Version}.Get
	node, err := health.New(healthConfig)
	if err != nil {
		return nil, err
	}
	n.closers = append(n.closers, node.Close)
	n.Report = node.Report
	n.reportLocally = node.ReportLocally
	puller := images.New(node.RuntimeConn(), n.config.Kubelet.RootDir, n.config.Kubelet.Rules.Verification)
	kubelet := localKubelet{Node: node, TemporaryPods: node.TemporaryPods, NormalPods: node.NormalPods, Leases: node.Leases, ClusterProber: node.ClusterProber}
	kubelet.accessProber = n.newAccessProber()
	kubelet.puller, kubelet.pullImages = puller, n.newImagePuller(puller)
	return kubelet, nil
}

func (n *Node) newPodRunner(dir *manifestdir.Dir, kubelet temppod.Node) temppod.Runner {
	c := n.config
	return temppod.Runner{
		Dir:     dir,
		Node:    kubelet,
		Host:    cmp.Or[temppod.Host](n.options.Dependencies.Host, temppod.LocalHost{}),
		Log:     n.options.Log,
		MaxPods: c.Kubelet.Rules.MaxPods(),

		EtcdImage:        c.Etcd.Image,
		HealthDeadline:   c.Health.Deadline.Duration,
		MemoryThresholds: c.Kubelet.Rules.MemoryThresholds,
		RealVolumes:      volumes.New(c.State.Volumes, c.Secrets.Identities...),
		// A directory inherits the SELinux label of its parent, and operators label only the volumes directory.
		VolumesDir: filepath.Join(c.State.Volumes, "rehearsal"),
		Identities: c.Secrets.Identities,
		Heartbeat:  n.heartbeat,
	}
}

func (n *Node) newRehearser(dir *manifestdir.Dir, kubelet Kubelet) *rehearsal.Rehearser {
	rehearser := &rehearsal.Rehearser{Runner: n.newPodRunner(dir, kubelet)}
	// The checks of a control plane send requests to real programs, and read from the real cluster.
	if local, isReal := kubelet.(localKubelet); isReal {
		rehearser.Cluster = &rehearsal.Cluster{NodeName: n.config.Node.Name, NewKubeletClient: local.Node.NewKubeletClient, HasStarted: local.HasStarted}
		rehearser.Cluster.Storage = n.newStorageReader()
		rehearser.Cluster.IgnoresEtcd = n.config.Etcd.Mode == config.HealthNone
	}
	return rehearser
}

// newMirrors returns the client for this node's mirror Pods. A preview needs it to determine whether a Pod can be updated in place.
func (n *Node) newMirrors() rollout.Mirrors {
	if mirrors := n.options.Dependencies.Mirrors; mirrors != nil {
		return mirrors
	}
	switch kubeconfig := n.config.Kubelet.Kubeconfig; {
	case kubeconfig == nil:
		return rollout.UnknownMirrors{}
	case *kubeconfig == "":
		return rollout.NoMirrors{}
	default:
		return fleet.Mirrors{Kubeconfig: *kubeconfig, Node: n.config.Node.Name, Version: n.options.Version}
	}
}

// newImagePuller returns the function that pulls images before a change. If pulling is left to the kubelet, the function
// only checks the images that the kubelet must not pull.
func (n *Node) newImagePuller(puller *images.Puller) func(context.Context, render.Manifests) error {
	if !*n.config.Runtime.PullImages {
		return puller.CheckPreloaded
	}
	if n.options.ReadOnly { // Only a rehearsal pulls, and it must not record any progress.
		return func(ctx context.Context, manifests render.Manifests) error {
			return puller.EnsureImages(ctx, manifests, func(images.Progress) {})
		}
	}
	return func(ctx context.Context, manifests render.Manifests) error {
		return puller.EnsureImages(ctx, manifests, func(pull images.Progress) {
			// During a rollback, the images of a fix are pulled outside the loop, and only the loop may feed the watchdog.
			if r := n.Agent.Rollout; r.ActiveRollback() == nil || r.Images().IsWaitingForPull() {
				n.heartbeat()
			}
			n.progress.reportPull(pull)
		})
	}
}

// HealthConfig returns the settings of this node's health checks.
func HealthConfig(c config.AgentConfiguration) health.Config {
	kubeconfig := c.Kubelet.KubeconfigPath
	if isStandalone := c.Kubelet.Kubeconfig != nil && *c.Kubelet.Kubeconfig == ""; isStandalone {
		kubeconfig = ""
	}
	return health.Config{
		NodeName:     c.Node.Name,
		NodeIP:       c.Kubelet.NodeIP,
		Healthz:      c.Kubelet.Healthz,
		PodsAPI:      filepath.Join(c.Kubelet.RootDir, "pods-api", "pods-api.sock"),
		KubeletDirs:  []string{c.Kubelet.RootDir, c.Kubelet.Rules.PodLogsDir},
		KubeletAPI:   c.Kubelet.API,
		StaticPodURL: c.Kubelet.Rules.StaticPodURL,

		CRI:                c.Runtime.Endpoint,
		APIServer:          c.Health.APIServer,
		Deadline:           c.Health.Deadline.Duration,
		Soak:               c.Health.Soak.Duration,
		FileCheckFrequency: c.Kubelet.FileCheckInterval,
		StopStuck:          c.Runtime.StopStuck,
		KubeletStateFile:   filepath.Join(c.State.Dir, "kubelet.json"),
		KubeletKubeconfig:  kubeconfig,
		RotatedCertificate: c.Kubelet.RotatedCertificatePath(),
		ListPeers:          c.ListPeerAPIServers,
	}
}
