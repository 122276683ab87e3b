package assembly

import (
	"context"
	"slices"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/httpserver"
)

// metricsServer serves metrics.listen, which the fleet file can change while the agent runs. A nil server does nothing.
type metricsServer struct {
	ctx     context.Context //nolint:containedctx // It ends all listeners, including those that start later.
	metrics *metrics.Metrics
	servers *sync.WaitGroup
	log     logrus.FieldLogger
	faults  *faults.Set

	served monitor.Config
	stop   context.CancelFunc
}

// metricsListener is a port that is bound, but not served yet. Its server is nil if the metrics are to be turned off.
type metricsListener struct {
	config monitor.Config
	server *httpserver.Listener
}

// prepare binds the port of new settings from Git. It returns nil if the current server stays.
func (s *metricsServer) prepare(c config.AgentConfiguration) (*metricsListener, error) {
	isOwn := c.Metrics.Listen != "" && !slices.Contains(c.FromGit, "metrics.listen")
	if s == nil || isOwn || s.served.HasSameAddress(c.Metrics) {
		return nil, nil
	}
	return s.listen(c.Metrics)
}

func (s *metricsServer) listen(c monitor.Config) (*metricsListener, error) {
	if c.Listen == "" {
		return &metricsListener{}, nil
	}
	server, err := monitor.Listen(c, s.metrics.Handler(), s.metrics.ReadinessHandler())
	return &metricsListener{config: c, server: server}, err
}

// switchTo serves a listener in place of the current one. It does nothing for nil.
func (s *metricsServer) switchTo(listener *metricsListener) {
	if listener == nil {
		return
	}
	if s.stop != nil {
		s.stop()
	}
	s.served = listener.config
	s.faults.Record(metricsFault, nil)
	if listener.server == nil {
		return
	}
	ctx, stop := context.WithCancel(s.ctx)
	s.stop = stop
	s.log.WithField("metrics", listener.server.Addr().String()).Info("serving metrics")
	s.servers.Go(func() {
		if err := logServeError(s.log, listener.server.Serve(ctx)); err != nil {
			s.faults.Record(metricsFault, err)
		}
	})
}

// discard releases the port of a listener that will not be served.
func (l *metricsListener) discard() error {
	if l == nil || l.server == nil {
		return nil
	}
	return l.server.Socket.Close()
}
