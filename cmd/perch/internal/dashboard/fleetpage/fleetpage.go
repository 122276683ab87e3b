// Package fleetpage serves a read-only web page that shows the status of a fleet.
//
//	GET /                the page, with all assets embedded in the binary
//	GET /api/v1/fleet    the last known output of `perch fleet status -o json`
//	GET /api/v1/answers  the times of the last poll and the last response, and recent outages
//
// The server has no authentication, so it listens only on a loopback address, where every local user can read it.
// Other sites that are open in the same browser cannot, because the server rejects requests for non-local host names.
// The page runs only its own scripts, even if a commit author or a node name contains markup.
//
// The load on the cluster does not depend on the number of browsers.
package fleetpage

import (
	"context"
	"fmt"
	"net"
	"time"

	"golang.org/x/net/netutil"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// These limits protect the server from other local users.
const (
	// maxConnections limits concurrent connections; further ones are queued by the kernel. A browser opens six.
	maxConnections = 64
	writeTimeout   = 30 * time.Second
	idleTimeout    = time.Minute
)

// defaultPort is the port that is suggested if the listen address is invalid.
const defaultPort = 9475

// Listen listens on a loopback address and returns a server on which the caller must call Serve. An address without a
// host means 127.0.0.1, and port 0 selects a free port.
//
// The server calls readFleet to poll the cluster, and serves the result as JSON at /api/v1/fleet. It never calls
// readFleet concurrently.
func Listen(address string, readFleet func(context.Context) (any, error)) (*httpserver.Listener, error) {
	const remoteAccessHint = "and for remote access use `ssh -t -L PORT:127.0.0.1:PORT HOST sudo perch fleet serve --listen PORT` or an authenticating reverse proxy"
	loopback, err := httpserver.ParseLoopbackAddress(address, defaultPort, remoteAccessHint)
	if err != nil {
		return nil, fmt.Errorf("--listen is %q, %w", address, err)
	}
	listener, err := net.Listen("tcp", loopback.String())
	if err != nil {
		return nil, err
	}
	return newServer(listener, newPoller(readFleet, defaultPollConfig)), nil
}

func newServer(listener net.Listener, p *poller) *httpserver.Listener {
	server := httpserver.New("the fleet page", netutil.LimitListener(listener, maxConnections), newHandler(p))
	server.Server.WriteTimeout = writeTimeout
	server.Server.IdleTimeout = idleTimeout
	server.Background = p.run
	return server
}
