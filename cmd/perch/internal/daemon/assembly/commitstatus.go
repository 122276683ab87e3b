package assembly

import (
	"context"
	"path/filepath"
	"sync"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/sync/status"
)

// startCommitStatuses posts the statuses of the commits that are passed to observe, until stop is called.
func (n *Node) startCommitStatuses(ctx context.Context, onResult func(string)) (observe func(status.Node), stop func()) {
	c, o := n.effectiveConfig(), n.options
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
	reporters := commitstatus.NewReporters(c.Notifications, options)
	for _, reporter := range reporters {
		reporter.Observe(n.Agent.Status())
		senders.Go(func() { reporter.Serve(ctx) })
	}
	observe = func(now status.Node) {
		for _, reporter := range reporters {
			reporter.Observe(now)
		}
	}
	return observe, func() {
		cancel()
		senders.Wait()
	}
}
