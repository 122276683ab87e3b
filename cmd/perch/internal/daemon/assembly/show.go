package assembly

import (
	"context"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/internal/wait"
)

// show opens the port for metrics, and keeps their file up to date, as configured. If one cannot be had, that is logged and the
// agent goes on. The returned function says that there is a change.
func show(ctx context.Context, c monitor.Config, state string, counts *metrics.Metrics, log logrus.FieldLogger, running *sync.WaitGroup) func() {
	if c.Listen != "" {
		port, err := monitor.Listen(c, counts.Handler(), counts.Ready())
		if err != nil {
			log.WithError(err).Error("no metrics at metrics.listen until perch is started again")
		} else {
			log.WithField("metrics", port.Addr().String()).Info("metrics can be read")
			running.Go(func() { report(log, port.Serve(ctx)) })
		}
	}
	if err := monitor.Move(state, c.Textfile); err != nil {
		log.WithError(err).Error("the file that metrics.textfile named before may be left: remove it, since node_exporter goes on reading it")
	}
	if c.Textfile == "" {
		return func() {}
	}
	changed := make(chan struct{}, 1)
	file := &monitor.Textfile{Path: c.Textfile, Write: counts.WriteText, Log: log}
	running.Go(func() { file.Run(ctx, changed) })
	return func() { wait.End(changed) }
}
