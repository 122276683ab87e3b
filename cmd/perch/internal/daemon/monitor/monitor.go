// Package monitor exposes the agent's metrics on a loopback port and in a file for node_exporter.
//
//	GET /metrics   Returns Prometheus metrics.
//	GET /healthz   Returns 200 while the process is running.
//	GET /readyz    Returns 200 if the reconcile loop is live and the last sync succeeded, or 503 with the reasons.
//
// The endpoints are read-only and expose no secrets, so any local user may access them.
package monitor

import (
	"fmt"
	"net/http"

	"golang.org/x/net/netutil"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// maxConnections limits concurrent connections. Further connections wait in the kernel's accept queue.
const maxConnections = 32

// Listen binds the configured address. The caller must call Serve.
func Listen(c Config, metrics, ready http.Handler) (*httpserver.Listener, error) {
	address, err := c.parseAddress()
	if err != nil {
		return nil, fmt.Errorf("metrics.listen is %q, %w", c.Listen, err)
	}
	socket, err := httpserver.Listen(address)
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", metrics)
	mux.Handle("/readyz", ready)
	mux.Handle("/healthz", httpserver.Healthz)
	return httpserver.New("metrics", netutil.LimitListener(socket, maxConnections), httpserver.ReadOnly(mux)), nil
}
