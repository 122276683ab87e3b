package assembly

import (
	"context"
	"slices"
	"sync"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/internal/wait"
)

// serveMetrics serves metrics on a port and writes them to a text file, as configured. Errors are warnings and do not
// stop the agent. The returned function triggers an update of the text file.
func (n *Node) serveMetrics(ctx context.Context, m *metrics.Metrics, servers *sync.WaitGroup) func() {
	c, log, faults := n.config.Metrics, n.options.Log, n.options.Faults
	n.metrics = &metricsServer{ctx: ctx, metrics: m, servers: servers, log: log, faults: faults}
	switch listener, err := n.metrics.listen(c); {
	case err == nil:
		n.metrics.switchTo(listener)
	case n.settings != nil && slices.Contains(n.config.FromGit, "metrics.listen"):
		log.WithError(err).Error("failed to listen on metrics.listen of the fleet file; retrying after the next poll")
		faults.Record(metricsFault, err)
		n.settings.appliedID = incompleteSettingsID
	default:
		log.WithError(err).Error("failed to listen on metrics.listen; metrics are not served there until perch restarts")
		faults.Record(metricsFault, err)
	}
	if err := monitor.MoveTextfile(n.config.State.Dir, c.Textfile); err != nil {
		log.WithError(err).Error("the previous metrics.textfile may still exist; remove it, because node_exporter keeps reading it")
		faults.Record(oldTextfileFault, err)
	}
	if c.Textfile == "" {
		return func() {}
	}
	changed := make(chan struct{}, 1)
	file := &monitor.Textfile{Path: c.Textfile, Write: m.WriteText, Log: log, Faults: faults}
	servers.Go(func() { file.Run(ctx, changed) })
	return func() { wait.Wake(changed) }
}
