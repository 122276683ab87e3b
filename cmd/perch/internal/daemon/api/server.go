// Package api implements the HTTP/JSON API on the agent's Unix socket, and a client for it.
//
//	GET  /v1/status             Returns the output of `perch status -o json`.
//	GET  /v1/status?watch=true  Streams one line of JSON each time the status changes.
//	GET  /v1/history            Returns the output of `perch history -o json`.
//	POST /v1/sync               Requests a sync and returns 202. ?alone=true skips the wait for a rollout slot.
//	                            ?putBack=true repairs drift, including changes to control plane versions.
//	POST /v1/hold               Takes {"pod": "", "reason": ""}. An empty pod holds the whole node.
//	POST /v1/release            Takes {"pod": ""}.
//	POST /v1/retry              Takes {"digest": ""}. An empty digest retries all rolled-back revisions.
//	POST /v1/restart            Takes {"pod": "", "reason": "", "alone": false}. An empty pod restarts all Pods.
//	POST /v1/cancel-restart     Withdraws a restart request that is waiting or has expired.
//	POST /v1/rollback           Takes {"to": "", "reason": "", "overrides": []}. The default is the previous revision.
//	GET  /metrics               Returns Prometheus metrics.
//	GET  /healthz               Returns 200 while the agent is running.
//	GET  /readyz                Returns 200 if the agent is live and the last sync succeeded, or 503 with the reasons.
//
// Hold, release, retry and rollback return 200 and a Response. With ?wait=true, every POST also returns the Result of
// the first sync that starts after the request. Status 409 means that a command would not have the desired effect, and
// 500 means that it failed. Both have the body {"error": ""}.
//
// Any client that can connect may use every route. The socket's file mode and a peer credential check restrict access
// to root.
package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/sync/control"
)

// DefaultPath is the default path of the agent's socket.
const DefaultPath = "/run/perch/perch.sock"

const readTimeout = 30 * time.Second

// Options configures the API server.
type Options struct {
	Path string
	// RequestSync schedules a sync that starts after the call. It does not block.
	RequestSync func()
	// Syncs is notified by the agent when a sync starts and finishes.
	Syncs *SyncBroadcaster
	// Metrics serves /metrics. If it is nil, the route is disabled.
	Metrics http.Handler
	// Ready serves /readyz. If it is nil, the route is disabled.
	Ready http.Handler
	Log   logrus.FieldLogger

	Node control.Node
	// RecheckHolds makes a sync in progress reload the holds.
	RecheckHolds func()
	// AwaitMaintenance is agent.Requests.AwaitMaintenance.
	AwaitMaintenance func(ctx context.Context, request control.MaintenanceRequest, wake func(), onWait func(reason string)) (control.CommandResult, error)
	// SkipSlot lets the next sync proceed without a rollout slot.
	SkipSlot func()
	// RepairDrift lets the next sync revert manual edits.
	RepairDrift func()
	// RetryImages lets the next sync retry failed image pulls.
	RetryImages func()
	// Status returns the document that `perch status` prints.
	Status func(context.Context) (any, error)
	// History returns the document that `perch history` prints.
	History func() (any, error)
}

// Listen creates the socket, replacing a stale one left by a crashed agent. The caller must call Serve. On shutdown,
// clients that are waiting for a sync receive an error response.
func Listen(o Options) (*httpserver.Listener, error) {
	socket, err := createSocket(o.Path, o.Log)
	if err != nil {
		return nil, fmt.Errorf("create agent socket: %w", err)
	}
	return newServer(o, socket), nil
}

func newServer(o Options, socket net.Listener) *httpserver.Listener {
	l := httpserver.New("agent socket", socket, newHandler(o))
	l.Server.ReadTimeout = readTimeout
	l.Server.WriteTimeout = 0 // A client may wait indefinitely for a sync.
	l.CancelRequestsOnShutdown = true
	return l
}
