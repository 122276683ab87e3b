package assembly

import (
	"context"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Listen starts the metrics, the backups, the notifications, the webhook and the socket, and connects them to the agent. If one
// cannot be started, the error is a warning and polling continues, because the agent must bring up the control plane.
//
// The servers stop when the context is canceled. Call the returned function after the agent has stopped to wait for
// them.
func (n *Node) Listen(ctx context.Context, m *metrics.Metrics, syncRequests chan<- struct{}) (waitForShutdown func()) {
	c, log := n.config, n.options.Log
	var servers sync.WaitGroup
	updateTextfile := n.serveMetrics(ctx, m, &servers)
	servers.Go(func() { watchCertificates(ctx, c, m) })
	servers.Go(func() { n.MaintainEtcd(ctx, m.SetEtcd) })
	n.Agent.Subscribe(func(now status.Node, synced bool) {
		m.Publish(now, synced)
		if synced {
			updateTextfile()
		}
	})

	n.shareStatus(ctx, &servers)
	stopNotifications := n.StartNotifications(ctx, m.RecordNotification)
	waitForShutdown = func() {
		stopNotifications()
		servers.Wait()
	}

	requestSync := func() { wait.Wake(syncRequests) }
	if c.Webhook.IsEnabled() {
		servers.Go(func() {
			serveWebhook(ctx, c.Webhook, webhook.Options{
				ReadSecret: func() ([]byte, error) { return secretfile.ReadBinary(c.Webhook.SecretFile) },
				Poll:       requestSync,
				OnResult:   m.RecordWebhook,
				Log:        log,
				Faults:     n.options.Faults,
			})
		})
	}

	syncs := &api.SyncBroadcaster{}
	n.Agent.SubscribeToStarts(syncs.NotifyStarted)
	n.Agent.Subscribe(func(now status.Node, synced bool) {
		if synced {
			syncs.NotifyFinished(NewSyncResult(now))
		}
	})
	socket, err := api.Listen(api.Options{
		Path:             c.Socket,
		RequestSync:      requestSync,
		Syncs:            syncs,
		Metrics:          m.Handler(),
		Ready:            m.ReadinessHandler(),
		Log:              log,
		Node:             NewControlNode(c),
		RecheckHolds:     n.Agent.Requests.RecheckHolds,
		AwaitMaintenance: n.Agent.Requests.AwaitMaintenance,
		RetryImages:      n.Agent.Requests.RetryImages,
		SkipSlot:         n.Agent.Requests.SkipSlot,
		RepairDrift:      n.Agent.Requests.ForceDriftRepair,
		Status: func(ctx context.Context) (any, error) {
			now, err := readStatusWith(ctx, c, n.Report, n.Agent.Store.UnsavedLastSync())
			now.AgentRunning = true
			return now, err
		},
		History: func() (any, error) { return state.ReadHistory(c.State.Dir, c.Node.Name) },
	})
	if err != nil {
		log.WithError(err).Warn("failed to listen on the socket; commands cannot reach this agent, but perch hold and perch release still work")
		n.options.Faults.Record(socketFault, err)
		return waitForShutdown
	}
	servers.Go(func() { n.options.Faults.Record(socketFault, logServeError(log, socket.Serve(ctx))) })
	return waitForShutdown
}

// webhookRetryInterval is the time between attempts to start the webhook server. The agent does not wait for the
// network at boot, so the webhook's address may not exist yet.
var webhookRetryInterval = 10 * time.Second

// serveWebhook serves the webhook until the context is canceled.
func serveWebhook(ctx context.Context, c webhook.Config, o webhook.Options) {
	var loggedError string
	for {
		server, err := webhook.Listen(c, o)
		o.Faults.Record(webhookFault, err)
		if err == nil {
			o.Log.WithField("webhook", server.Addr().String()).Info("serving the webhook")
			o.Faults.Record(webhookFault, logServeError(o.Log, server.Serve(ctx)))
			return
		}
		if err.Error() != loggedError {
			o.Log.WithError(err).Error("failed to start the webhook server; retrying, and polling Git as scheduled")
			loggedError = err.Error()
		}
		if !wait.Sleep(ctx, webhookRetryInterval) {
			return
		}
	}
}

func logServeError(log logrus.FieldLogger, err error) error {
	if err != nil {
		log.WithError(err).Error("server failed; it is unavailable until the agent restarts")
	}
	return err
}
