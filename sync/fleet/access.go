package fleet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
)

// ErrNotEnrolled reports that the cluster does not let the kubelet's credential act as the agent.
var ErrNotEnrolled = errors.New("this node is not enrolled")

// CheckAccess verifies that an agent can use rollout slots, and that the admission policy restricts it to its own Node.
// All of its writes are dry runs. The error may wrap ErrNotEnrolled or ErrPolicyNotInForce.
func CheckAccess(ctx context.Context, c Config) error {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return err
	}
	defer client.close()
	node, err := client.getNodeMetadata(ctx, c.Node)
	if err != nil {
		return err
	}
	if node.Name == "" {
		return fmt.Errorf("the cluster has no Node %s; the kubelet registers the Node at startup, and node.name must match the kubelet's node name", c.Node)
	}
	if _, err := client.listSlots(ctx); err != nil {
		return err
	}
	for _, write := range []apiRequest{newNodeProbe(c.Node, probeAnnotation), client.newLeaseProbe(c.Node), newEventProbe(c.Node)} {
		if err := client.do(ctx, write, nil); err != nil {
			return err
		}
	}
	err = client.probePolicies(ctx, nil)
	if errors.Is(err, ErrPolicyNotInForce) {
		return fmt.Errorf("%w; as a cluster administrator, run `%s`", err, EnrollCommand(c.Node, c.Namespace))
	}
	return err
}

// ServerStatus describes an API server that an agent may use.
type ServerStatus struct {
	URL string
	// Source describes where the URL was found.
	Source string
	// IsLocal is true if the host is localhost or an IP address of this machine.
	IsLocal bool
	// Err is nil if the server serves the agent.
	Err error
}

// ProbeServers probes every API server that an agent may use, and returns them in order of preference.
func ProbeServers(ctx context.Context, c Config) ([]ServerStatus, error) {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return nil, err
	}
	defer client.close()
	servers := make([]ServerStatus, len(client.endpoints))
	var probes sync.WaitGroup
	for i, e := range client.endpoints {
		probes.Go(func() {
			servers[i] = ServerStatus{URL: e.url, Source: e.source, IsLocal: isLocalURL(e.url), Err: c.explainRejection(e.probe(ctx, c.Node))}
		})
	}
	probes.Wait()
	return servers, nil
}

func isLocalURL(address string) bool {
	server, err := url.Parse(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(server.Hostname())
	if server.Hostname() == "localhost" || ip.IsLoopback() {
		return true
	}
	// Without the list of addresses, the server counts as remote.
	addresses, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(addresses, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
