package apiclient

import (
	"context"
	"net"
	"net/url"
	"slices"
	"sync"

	"k8s.io/client-go/rest"

	"github.com/perch-gitops/perch/internal/localnet"
)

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
func ProbeServers(ctx context.Context, c Access) ([]ServerStatus, error) {
	client, err := New(c, DefaultTimeout)
	if err != nil {
		return nil, err
	}
	defer client.Close()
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
	return server.Hostname() == "localhost" || localnet.IsLocalIP(net.ParseIP(server.Hostname()))
}

// IsReachable reports whether any of the cluster's API servers responds, even if it rejects the credential.
func IsReachable(ctx context.Context, c Access) bool {
	endpoints, err := loadEndpoints(c, DefaultTimeout)
	// A kubelet that is joining through its local API server has no credential until that server runs.
	if err != nil && c.Kubelet != nil {
		endpoints = loadAnonymousEndpoints(c)
	}
	found, _ := findEndpoint(ctx, endpoints, func(ctx context.Context, e *endpoint) error {
		defer e.close()
		if err := e.probe(ctx, c.Node); !HasResponded(err) {
			return err
		}
		return nil
	})
	return found != nil
}

// loadAnonymousEndpoints returns endpoints without a credential, using the first kubeconfig that has the cluster's CA.
func loadAnonymousEndpoints(c Access) []*endpoint {
	for _, path := range slices.Insert(listSiblingKubeconfigs(c.Kubeconfig), 0, c.Kubeconfig) {
		entry := readClusterEntry(path)
		if entry == nil || !isHTTPSURL(entry.Server) {
			continue
		}
		if entry.CertificateAuthority == "" && len(entry.CertificateAuthorityData) == 0 {
			continue
		}
		tlsConfig := rest.TLSClientConfig{CAFile: entry.CertificateAuthority, CAData: entry.CertificateAuthorityData, ServerName: entry.TLSServerName}
		if endpoints, err := newEndpoints(c, &rest.Config{Host: entry.Server, TLSClientConfig: tlsConfig}, DefaultTimeout); err == nil {
			return endpoints
		}
	}
	return nil
}
