package assembly

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Kubelet is the agent's interface to the kubelet and the container runtime.
type Kubelet interface {
	rollout.Node
	temppod.Node
	// InspectNormalPods returns the state of the Pods that a stand-in replaces.
	InspectNormalPods(ctx context.Context, rule standin.Rule, replaced bool) (standin.Observation, error)
	// ReadLease returns the Lease of a controller manager or scheduler.
	ReadLease(ctx context.Context, manifest render.Manifest) (health.Lease, error)
	// ObservePods returns the state of Pods between changes.
	ObservePods(ctx context.Context, manifests render.Manifests) ([]health.PodObservation, error)
	// VolumesInUse returns the digests of the volumes that containers may still mount.
	VolumesInUse(ctx context.Context) ([]string, error)
}

// localKubelet is the Kubelet of this machine.
type localKubelet struct {
	*health.Node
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

// wireKubelet connects a rollout to the kubelet. With health.mode set to none, every revision is healthy at once.
func (n *Node) wireKubelet(r *rollout.Rollout) error {
	c := n.config
	if c.Health.Mode == config.HealthNone {
		r.Node = rollout.UncheckedNode{}
		return nil
	}
	kubelet, err := n.openKubelet(r)
	if err != nil {
		return err
	}
	r.Node = kubelet
	r.NormalPods = kubelet.InspectNormalPods
	r.Mirrors = n.newMirrors() // A preview needs them to determine whether a Pod can be updated in place.
	r.Rehearser = &rehearsal.Rehearser{Runner: n.newPodRunner(r.Dir, kubelet)}
	if local, isReal := kubelet.(localKubelet); isReal {
		r.Rehearser.Cluster = n.newRehearsalCluster(local.Node)
		r.ReadKubeletView = local.ReadKubeletView
	}
	r.SkipRehearsals = !*c.Health.Rehearse
	if n.options.ReadOnly {
		return nil
	}
	r.Volumes.InUse = kubelet.VolumesInUse
	r.ReadLease = kubelet.ReadLease
	n.observePods = kubelet.ObservePods
	r.InterruptAPIServer = c.Runtime.InterruptAPIServer
	r.RestartKubeletCommand = c.Kubelet.Restart
	r.HealthTimeout = c.Health.Deadline.Duration
	return nil
}

func (n *Node) openKubelet(r *rollout.Rollout) (Kubelet, error) {
	if kubelet := n.options.Dependencies.Kubelet; kubelet != nil {
		return kubelet, nil
	}
	healthConfig := HealthConfig(n.config)
	healthConfig.Alert = func(message string) { n.options.Log.Error(message) }
	healthConfig.Heartbeat = n.heartbeat
	healthConfig.GetPod = fleet.NodePods{Node: n.config.Node.Name, Version: n.options.Version}.Get
	node, err := health.New(healthConfig)
	if err != nil {
		return nil, err
	}
	n.closers = append(n.closers, node.Close)
	n.Report = node.Report
	n.podStartTimes = node.StartTimes
	n.readKubeadmVersion = node.ReadKubeadmVersion
	puller := images.New(node.RuntimeConn(), n.config.Kubelet.RootDir, n.config.Kubelet.Rules.Verification)
	return localKubelet{Node: node, puller: puller, pullImages: n.newImagePuller(r, puller)}, nil
}

func (n *Node) newPodRunner(dir *manifestdir.Dir, kubelet Kubelet) temppod.Runner {
	c := n.config
	return temppod.Runner{
		Dir:     dir,
		Node:    kubelet,
		Host:    cmp.Or[temppod.Host](n.options.Dependencies.Host, temppod.LocalHost{}),
		Log:     n.options.Log,
		MaxPods: c.Kubelet.Rules.MaxPods(),

		MemoryThresholds: c.Kubelet.Rules.MemoryThresholds,
		RealVolumes:      volumes.New(c.State.Volumes, c.Secrets.Identities...),
		// A directory inherits the SELinux label of its parent, and operators label only the volumes directory.
		VolumesDir:       filepath.Join(c.State.Volumes, "rehearsal"),
		FormerVolumesDir: filepath.Clean(c.State.Volumes) + "-rehearsal",
		Identities:       c.Secrets.Identities,
		Heartbeat:        n.heartbeat,
	}
}

// newRehearsalCluster returns the read-only access to the real cluster that the checks of a control plane need.
func (n *Node) newRehearsalCluster(node *health.Node) *rehearsal.Cluster {
	cluster := &rehearsal.Cluster{
		NodeName:          n.config.Node.Name,
		KubeletKubeconfig: node.KubeletKubeconfig,
		HasStarted:        node.HasStarted,
	}
	if members := n.newEtcdClient(nil); members != nil {
		cluster.VisitEtcd = members.VisitValues
	}
	return cluster
}

// newMirrors returns the client for this node's mirror Pods, or nil if the kubelet's kubeconfig is unknown.
func (n *Node) newMirrors() rollout.Mirrors {
	if mirrors := n.options.Dependencies.Mirrors; mirrors != nil {
		return mirrors
	}
	switch kubeconfig := n.config.Kubelet.Kubeconfig; {
	case kubeconfig == nil:
		return nil
	case *kubeconfig == "":
		return rollout.NoMirrors{}
	default:
		return fleet.Mirrors{Kubeconfig: *kubeconfig, Node: n.config.Node.Name, Version: n.options.Version}
	}
}

// newImagePuller returns the function that pulls images before a change. If pulling is left to the kubelet, the function
// only checks the images that the kubelet must not pull.
func (n *Node) newImagePuller(r *rollout.Rollout, puller *images.Puller) func(context.Context, render.Manifests) error {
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
			if r.ActiveRollback() == nil || r.IsWaitingForPull() {
				n.heartbeat()
			}
			n.progress.reportPull(pull)
		})
	}
}

// HealthConfig returns the settings of this node's health checks.
func HealthConfig(c config.AgentConfiguration) health.Config {
	return health.Config{
		NodeName:     c.Node.Name,
		NodeIP:       c.Kubelet.NodeIP,
		Healthz:      c.Kubelet.Healthz,
		PodsAPI:      filepath.Join(c.Kubelet.RootDir, "pods-api", "pods-api.sock"),
		KubeletAPI:   c.Kubelet.API,
		StaticPodURL: c.Kubelet.Rules.StaticPodURL,

		CRI:                c.Runtime.Endpoint,
		APIServer:          c.Health.APIServer,
		Deadline:           c.Health.Deadline.Duration,
		Soak:               c.Health.Soak.Duration,
		FileCheckFrequency: c.Kubelet.FileCheckInterval,
		StopStuck:          c.Runtime.StopStuck,
		KubeletStateFile:   filepath.Join(c.State.Dir, "kubelet.json"),
	}
}
