package assembly

import (
	"context"
	"path/filepath"
	"sync"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/sync/status"
)

// startCommitStatuses posts the statuses of the commits that the agent sees, until stop is called.
func (n *Node) startCommitStatuses(ctx context.Context, onResult func(string)) (stop func()) {
	c, o := n.config, n.options
	options := commitstatus.Options{
		Node:      c.Node.Name,
		Version:   o.Version,
		Dir:       c.State.Dir,
		GitDir:    filepath.Join(c.State.Dir, "git"),
		Path:      c.Source.Path,
		Log:       o.Log,
		OnResult:  onResult,
		Faults:    o.Faults,
		Transport: o.Dependencies.NotificationTransport,
	}
	if c.Kubernetes.Coordination == config.CoordinationRequired {
		cluster := ClusterConfig(c, o.Version)
		cluster.Log = o.Log
		cluster.Transport = o.Dependencies.ClusterTransport
		options.Cluster = &cluster
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var senders sync.WaitGroup
	for _, reporter := range commitstatus.NewReporters(c.Notifications, options) {
		reporter.Observe(n.Agent.Status())
		n.Agent.Subscribe(func(now status.Node, _ bool) { reporter.Observe(now) })
		senders.Go(func() { reporter.Serve(ctx) })
	}
	return func() {
		cancel()
		senders.Wait()
	}
}
