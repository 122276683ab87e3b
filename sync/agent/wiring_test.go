package agent_test

import (
	"context"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/volumes"
)

// wiring holds an agent and what it is built from. A test calls rebuild after it has changed a dependency or a setting.
type wiring struct {
	*agent.Agent
	agent.Settings
	forRollout rollout.Dependencies
	forAgent   agent.Dependencies

	// These may be nil, and may be replaced at any time.
	Publish     func(current status.Node, synced bool)
	OnSyncStart func()
}

// newWiring returns the wiring of a node without a kubelet, a fleet or etcd.
func newWiring(t *testing.T, dir string, source agent.Source, store *state.Store, log logrus.FieldLogger) wiring {
	return wiring{
		forRollout: rollout.WithoutChecks(manifestdir.New(dir), volumes.New(t.TempDir()), store, log),
		forAgent: agent.Dependencies{
			Poller:     &agent.Poller{Node: nodeselect.Node{Name: "n"}, Source: source, Store: store, Log: log, ManifestDir: dir},
			Store:      store,
			Log:        log,
			Fleet:      agent.NoFleet,
			Node:       agent.Unobserved,
			Host:       agent.NoHost,
			Data:       agent.NoData,
			DirWatcher: &agent.Inotify{Path: dir, Log: log},
			Heartbeat:  func(time.Duration) {},
		},
	}
}

// rebuild replaces the agent, as a reload of its configuration does.
func (w *wiring) rebuild() {
	previous := w.Agent
	w.forAgent.Rollout = rollout.New(w.forRollout, rollout.Settings{ReportDrift: w.ReportDrift})
	w.Agent = agent.New(w.forAgent, w.Settings)
	if previous != nil {
		w.RollbackPollInterval = previous.RollbackPollInterval
	}
	w.Subscribe(func(current status.Node, synced bool) {
		if w.Publish != nil {
			w.Publish(current, synced)
		}
	})
	w.SubscribeToStarts(func() {
		if w.OnSyncStart != nil {
			w.OnSyncStart()
		}
	})
}

// newProcess returns another agent for the same node, which remembers nothing of this one's polls.
func (w *wiring) newProcess() *agent.Agent {
	d, p := w.forAgent, w.Poller
	d.Poller = &agent.Poller{Node: p.Node, Source: p.Source, Store: p.Store, Log: p.Log, ManifestDir: p.ManifestDir}
	return agent.New(d, w.Settings)
}

// neverChanges is a directory watch that works in a synctest bubble.
var neverChanges = agent.WatchFunc(func(ctx context.Context, _ func()) { <-ctx.Done() })

type normalPodsFunc func(context.Context, standin.Rule, bool) (standin.Observation, error)

func (f normalPodsFunc) InspectNormalPods(ctx context.Context, rule standin.Rule, isReplaced bool) (standin.Observation, error) {
	return f(ctx, rule, isReplaced)
}

// observedNode is an agent.Node whose Pods are never seen to fail.
type observedNode struct {
	servingChain   []*x509.Certificate
	startTimes     map[string]time.Time
	kubeadmVersion func() (string, error)
	hasJoined      bool
}

func (n *observedNode) HasJoined(context.Context) bool { return n.hasJoined }

func (*observedNode) ObservePods(context.Context, render.Manifests) ([]health.PodObservation, error) {
	return nil, errors.ErrUnsupported
}

func (*observedNode) Report(context.Context, render.Manifests) (health.Report, error) {
	return health.Report{}, errors.ErrUnsupported
}

func (n *observedNode) ReadServingChain(context.Context, render.Manifest, string) []*x509.Certificate {
	return n.servingChain
}

func (n *observedNode) StartTimes(context.Context, render.Manifests) (map[string]health.ContainerStart, error) {
	starts := map[string]health.ContainerStart{}
	for file, startedAt := range n.startTimes {
		starts[file] = health.ContainerStart{ID: startedAt.String(), Time: startedAt}
	}
	return starts, nil
}

func (n *observedNode) ReadKubeadmVersion(context.Context, render.Manifests) (string, error) {
	if n.kubeadmVersion == nil {
		return "", nil
	}
	return n.kubeadmVersion()
}
