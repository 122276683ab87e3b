// Package api is the agent's socket: HTTP and JSON for root on this machine.
//
//	GET  /v1/status             200 and what `perch status -o json` prints
//	GET  /v1/status?watch=true  the same, again and again: a line of JSON whenever something is new
//	GET  /v1/history            200 and what `perch history -o json` prints
//	POST /v1/sync               202: the agent polls Git; with ?alone=true without waiting for a rollout slot,
//	                            with ?putBack=true undoing manual changes, versions of the control plane included
//	POST /v1/hold               {"pod": "", "reason": ""}: 200 and a Response; an empty pod is the whole node
//	POST /v1/release            {"pod": ""}
//	POST /v1/retry              {"digest": ""}: empty means all that were rolled back
//	POST /v1/rollback           {"to": "", "reason": "", "overrides": []}: empty means the previous revision
//	GET  /metrics               what the agent has counted, for Prometheus
//	GET  /healthz               200: the agent answers
//	GET  /readyz                200: the agent works, and the last sync succeeded; else 503 and why
//
// The POSTs take ?wait=true and answer then with a Result, too: that of the sync which began after the request. 409 means that a command
// would not have the desired effect, 500 that it failed. Either has {"error": ""}.
//
// Whoever can connect may do all of that. The socket is root's alone, by its mode and by the kernel's word on who connects.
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

const requestWait = 30 * time.Second

// Options connect the socket to the agent.
type Options struct {
	Path string
	// RequestSync makes a sync begin after the call. It does not wait.
	RequestSync func()
	Syncs       *Syncs       // learns from the agent when a sync begins and ends
	Metrics     http.Handler // nil: none are served
	Ready       http.Handler // nil: it is not served
	Log         logrus.FieldLogger

	Node         control.Node
	RecheckHolds func()                             // makes a sync in progress read the holds again
	SkipSlot     func()                             // lets the next sync go on without a rollout slot
	UndoDrift    func()                             // lets the next sync undo manual changes
	RetryImages  func()                             // lets the next sync ask again for images that could not be pulled
	Status       func(context.Context) (any, error) // what status prints
	History      func() (any, error)                // what history prints
}

// Listen creates the socket, and replaces one that an agent left when it died. The caller calls Serve. When that ends, waiting clients
// learn that the agent stops.
func Listen(o Options) (*httpserver.Listener, error) {
	socket, err := makeSocket(o.Path, o.Log)
	if err != nil {
		return nil, fmt.Errorf("make the agent's socket: %w", err)
	}
	return newServer(o, socket), nil
}

func newServer(o Options, socket net.Listener) *httpserver.Listener {
	l := httpserver.New("the agent's socket", socket, newHandler(o))
	l.Server.ReadTimeout, l.Server.WriteTimeout, l.CancelsRequests = requestWait, 0, true // waiting for a sync has no time limit
	return l
}
