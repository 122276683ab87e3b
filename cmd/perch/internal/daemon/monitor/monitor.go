// Package monitor serves the agent's metrics: at a loopback port, and in a file for node_exporter.
//
//	GET /metrics   what the agent has counted, for Prometheus
//	GET /healthz   200: the process answers
//	GET /readyz    200: the last sync succeeded and the agent's loop runs; 503 and a JSON list of reasons
//
// They contain no secret and change nothing: any user of the machine may read them.
package monitor

import (
	"fmt"
	"net/http"

	"golang.org/x/net/netutil"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// connections are answered at once; further ones wait in the kernel.
const connections = 32

// Listen opens the address. The caller calls Serve.
func Listen(c Config, metrics, ready http.Handler) (*httpserver.Listener, error) {
	address, err := c.address()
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
	return httpserver.New("metrics", netutil.LimitListener(socket, connections), httpserver.ReadOnly(mux)), nil
}
