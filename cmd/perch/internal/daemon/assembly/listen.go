package assembly

import (
	"context"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Listen opens the agent's socket and, if configured, the webhook, and connects them to the agent's syncs. They end with the
// context; the returned function waits for that, once the agent has ended. If one cannot be opened, that is logged and the polls go on: the agent has
// to bring the control plane up.
func Listen(ctx context.Context, c config.AgentConfiguration, n Node, counts *metrics.Metrics, polls chan<- struct{}, log logrus.FieldLogger) func() {
	a, syncs := n.Agent, &api.Syncs{}
	a.Began = syncs.Began
	var running sync.WaitGroup
	textfileChanged := show(ctx, c.Metrics, c.State.Dir, counts, log, &running)
	running.Go(func() { watchCertificates(ctx, c, counts) })
	notifyOf, notifiers := startNotifying(ctx, c, a.Status(), n.cluster, counts.Notified, log)
	ended := func() { notifiers(); running.Wait() }
	a.Publish = func(now status.Node, synced bool) {
		counts.Publish(now, synced)
		if synced {
			textfileChanged()
			notifyOf(now)
			syncs.Ended(ResultOf(now))
		}
	}
	wake := func() { wait.End(polls) }
	if c.Webhook.Enabled() {
		running.Go(func() {
			answerWebhook(ctx, c.Webhook, webhook.Options{
				Secret: func() ([]byte, error) { return secretfile.Read(c.Webhook.SecretFile) },
				Poll:   wake,
				Result: counts.Webhook,
				Log:    log,
			})
		})
	}
	socket, err := api.Listen(api.Options{
		Path: c.Socket, RequestSync: wake, Syncs: syncs, Metrics: counts.Handler(), Ready: counts.Ready(), Log: log,
		Node: SteerNode(c), RecheckHolds: a.Steer, RetryImages: a.Retry, SkipSlot: a.GoAlone, UndoDrift: a.PutBack,
		Status: func(ctx context.Context) (any, error) {
			now, err := ReadStatus(ctx, c, n.Report)
			now.Agent = true
			return now, err
		},
		History: func() (any, error) { return state.ReadPast(c.State.Dir, c.Node.Name) },
	})
	if err != nil {
		log.WithError(err).Warn("no command can reach this agent: perch hold and release work all the same")
		return ended
	}
	running.Go(func() { report(log, socket.Serve(ctx)) })
	return ended
}

// webhookRetry is how soon a webhook is opened again that could not be. The agent does not wait for the network when the machine starts, so the
// webhook's address may come later than the agent.
var webhookRetry = 10 * time.Second

// answerWebhook answers until the context ends.
func answerWebhook(ctx context.Context, c webhook.Config, o webhook.Options) {
	for said := ""; ; {
		hook, err := webhook.Listen(c, o)
		if err == nil {
			o.Log.WithField("webhook", hook.Addr().String()).Info("a webhook is answered")
			report(o.Log, hook.Serve(ctx))
			return
		}
		if err.Error() != said {
			o.Log.WithError(err).Error("no webhook is answered yet; perch goes on trying, and polls Git as scheduled")
			said = err.Error()
		}
		if !wait.For(ctx, webhookRetry) {
			return
		}
	}
}

func report(log logrus.FieldLogger, err error) {
	if err != nil {
		log.WithError(err).Error("nobody is answered there until the agent is started again")
	}
}
