package health

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// listenerTimeout limits a connection to one of the node's own ports, including the lookup of its name.
const listenerTimeout = 3 * time.Second

// IsListening reports whether an endpoint accepts a TCP connection.
func (p *ClusterProber) IsListening(ctx context.Context, endpoint controlplane.Endpoint) bool {
	p.config.Heartbeat()
	port := strconv.Itoa(endpoint.Port)
	dialer := net.Dialer{Timeout: listenerTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(controlplane.ResolveHost(endpoint.Host, port), port))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
