// Package fleetpage shows a fleet to a person's browser on this machine, and changes nothing.
//
//	GET /                the page; all of it comes from this program
//	GET /api/v1/fleet    the last known state of the fleet, as `perch fleet status -o json` prints it
//	GET /api/v1/answers  when the cluster was asked last, when it answered, and when it did not
//
// There is no authentication, so it listens on loopback alone, where any user of the machine may read it. Foreign pages in the same
// browser may not: requests are answered under the machine's own names only. No script runs in the page but its own, whatever a commit's
// author or a node's name contains.
//
// Many browsers cost the cluster as much as one.
package fleetpage

import (
	"context"
	"fmt"
	"net"
	"time"

	"golang.org/x/net/netutil"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// Limits for other users of this machine.
const (
	connections = 64 // at once; further ones wait in the kernel. A browser opens six
	answerWait  = 30 * time.Second
	idleWait    = time.Minute
)

// Listen opens a loopback address and a port. A port alone is 127.0.0.1's, and port 0 is any that is free. The caller calls Serve.
//
// Read reads the fleet. Its result is served as JSON at /api/v1/fleet. Calls are never concurrent.
func Listen(listen string, read func(context.Context) (any, error)) (*httpserver.Listener, error) {
	address, err := httpserver.Loopback(listen, 9475, "and from another machine take `ssh -t -L PORT:127.0.0.1:PORT HOST sudo perch fleet serve --listen PORT`, or put a proxy with authentication before it")
	if err != nil {
		return nil, fmt.Errorf("--listen is %q, %w", listen, err)
	}
	socket, err := net.Listen("tcp", address.String())
	if err != nil {
		return nil, err
	}
	return newPage(socket, newPoller(read, defaults)), nil
}

func newPage(socket net.Listener, reports *poller) *httpserver.Listener {
	l := httpserver.New("the page", netutil.LimitListener(socket, connections), newHandler(reports))
	l.Server.WriteTimeout, l.Server.IdleTimeout, l.Background = answerWait, idleWait, reports.run
	return l
}
