// Package assembly builds an agent from its configuration, runs it, and connects it to those who watch it.
package assembly

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Hooks are called while an agent works. Each may be nil.
type Hooks struct {
	meter     func(sent, received int64) // bytes exchanged with the Git server
	heartbeat func(within time.Duration) // the loop is alive, and calls again within this time
}

func (h Hooks) alive(within time.Duration) {
	if h.heartbeat != nil {
		h.heartbeat(within)
	}
}

// Node is an agent with its resources.
type Node struct {
	Agent   *agent.Agent
	Report  status.Reporter // nil: health is not checked
	cluster *fleet.Cluster  // nil: there is none
	Close   func() error    // releases the resources
}

// Assemble builds the agent of this node.
func Assemble(c config.AgentConfiguration, log logrus.FieldLogger, out io.Writer, hooks Hooks) (Node, error) {
	repository := c.Repository(filepath.Join(c.State.Dir, "git"))
	repository.Meter = hooks.meter
	var progress *progress
	repository.Progress = func(received, all int) { progress.fetch(received, all) }
	source, err := gitsrc.New(repository)
	if err != nil {
		return Node{}, cli.Exit(cli.ExitUsage, err)
	}
	store, err := state.Open(c.State.Dir)
	if err != nil {
		return Node{}, cli.Failed(err)
	}
	store.HoldFile = c.HoldFile
	r := &rollout.Rollout{Dir: manifestdir.New(c.Kubelet.StaticPodPath), History: store, Log: log, Kubelet: c.KubeletNode(), Peers: c.NewPeerTracker(func() { hooks.alive(0) }),
		Volumes: rollout.Volumes{Dir: volumes.New(c.State.Volumes, c.Secrets.Identities...)}}
	progress = newProgress(store, log, out)
	report, closeNode, err := wireNode(c, r, progress, hooks)
	if err != nil {
		return Node{}, cli.Failed(errors.Join(err, store.Close()))
	}
	a := &agent.Agent{Node: c.Node, Source: source, Rollout: r, History: store, Log: log, Checks: report != nil, ReportDrift: c.Drift == config.DriftReport,
		Alarms: agent.Alarms{Unverified: c.Source.Alarms.Unverified.Duration, Age: c.Source.Alarms.Age.Duration},
		Alive:  hooks.heartbeat, LongestPoll: repository.LongestFetch() + longestRender}
	r.Progress = func(step string) {
		progress.say(step)
		a.Stepped()
	}
	wireEtcd(c, r, log, progress, hooks)
	return Node{a, report, wireCluster(c, a, log), func() error { source.Close(); return errors.Join(closeNode(), store.Close()) }}, nil
}

// wireCluster makes an agent wait for rollout slots, if it is configured to. Without a kubeconfig there is no cluster.
func wireCluster(c config.AgentConfiguration, a *agent.Agent, log logrus.FieldLogger) *fleet.Cluster {
	if c.Kubernetes.Kubeconfig == "" {
		return nil
	}
	at := fleet.Config{Kubeconfig: c.Kubernetes.Kubeconfig, Namespace: c.Kubernetes.Namespace, Node: c.Node.Name, Version: cli.Version, Log: log}
	if c.Kubernetes.Coordination != config.CoordinationRequired {
		return fleet.New(at, "")
	}
	if a.Rollout.Etcd != nil {
		a.Rollout.Etcd.Founds = func(ctx context.Context, next render.Manifest) bool {
			return etcd.Founds(next.Pod) && fleet.Answers(ctx, at)
		}
	}
	cluster := fleet.New(at, c.State.Dir)
	a.Fleet = cluster
	return cluster
}

// longestRender is far above the time that the limits of rendering allow.
const longestRender = 10 * time.Minute

// Machine is this node, as a rollout uses it.
type Machine struct {
	*health.Node
	pull func(context.Context, render.Manifests) error
}

func (m Machine) Pull(ctx context.Context, set render.Manifests) error { return m.pull(ctx, set) }

// wireNode connects a rollout to its node. With health.mode none every revision is healthy at once. The returned func releases the
// resources.
func wireNode(c config.AgentConfiguration, r *rollout.Rollout, progress *progress, tells Hooks) (status.Reporter, func() error, error) {
	if c.Health.Mode == config.HealthNone {
		r.Node = rollout.Unchecked{}
		return nil, func() error { return nil }, nil
	}
	settings := HealthConfig(c)
	settings.Alert = func(message string) { r.Log.Error(message) }
	settings.Alive = func() { tells.alive(0) }
	node, err := health.New(settings)
	if err != nil {
		return nil, nil, err
	}
	r.Node, r.InterruptAPIServer, r.RestartKubelet = Machine{node, pullImages(c, r, node, progress, tells)}, c.Runtime.InterruptAPIServer, c.Kubelet.Restart
	r.Deadline, r.NormalPods = c.Health.Deadline.Duration, node.NormalPods
	r.Mirrors, r.Volumes.InUse = mirrors(c), node.Volumes
	return node.Report, node.Close, nil
}

// mirrors are those of this node's Pods; nil where it is not known how to reach them.
func mirrors(c config.AgentConfiguration) rollout.Mirrors {
	switch kubeconfig := c.Kubelet.Kubeconfig; {
	case kubeconfig == nil:
		return nil
	case *kubeconfig == "":
		return rollout.NoMirrors{}
	default:
		return fleet.Mirrors{Kubeconfig: *kubeconfig, Node: c.Node.Name, Version: cli.Version}
	}
}

// HealthConfig says how to check this node's health.
func HealthConfig(c config.AgentConfiguration) health.Config {
	return health.Config{
		NodeName:     c.Node.Name,
		NodeIP:       c.Kubelet.NodeIP,
		Healthz:      c.Kubelet.Healthz,
		PodsAPI:      filepath.Join(c.Kubelet.RootDir, "pods-api", "pods-api.sock"),
		KubeletAPI:   c.Kubelet.API,
		StaticPodURL: c.Kubelet.Rules.StaticPodURL,

		CRI:       c.Runtime.Endpoint,
		APIServer: c.Health.APIServer,
		Deadline:  c.Health.Deadline.Duration,
		Soak:      c.Health.Soak.Duration,
		FileCheck: c.Kubelet.FileCheck,
		StopStuck: c.Runtime.StopStuck,
		Memory:    filepath.Join(c.State.Dir, "kubelet.json"),
	}
}

// pullImages makes a rollout pull images before a change, unless that is left to the kubelet.
func pullImages(c config.AgentConfiguration, r *rollout.Rollout, node *health.Node, progress *progress, hooks Hooks) func(context.Context, render.Manifests) error {
	if !*c.Runtime.PullImages {
		return rollout.Unchecked{}.Pull
	}
	puller := images.New(node.Runtime(), c.Kubelet.RootDir, c.Kubelet.Rules.Verification)
	return func(ctx context.Context, set render.Manifests) error {
		return puller.Ensure(ctx, set, func(pull images.Progress) {
			if r.Failing() == nil { // else the observer pulls, beside the loop
				hooks.alive(0)
			}
			progress.image(pull)
		})
	}
}
