package fleet

import (
	"context"
	"slices"

	"k8s.io/client-go/rest"
)

// IsReachable reports whether any of the cluster's API servers responds, even if it rejects the credential.
func IsReachable(ctx context.Context, c Config) bool {
	endpoints, err := loadEndpoints(c, defaultTimeouts.request)
	// A kubelet that is joining through its local API server has no credential until that server runs.
	if err != nil && c.Kubelet != nil {
		endpoints = loadAnonymousEndpoints(c)
	}
	found, _ := findEndpoint(ctx, endpoints, func(ctx context.Context, e *endpoint) error {
		defer e.close()
		if err := e.probe(ctx, c.Node); !hasResponded(err) {
			return err
		}
		return nil
	})
	return found != nil
}

// loadAnonymousEndpoints returns endpoints without a credential, using the first kubeconfig that has the cluster's CA.
func loadAnonymousEndpoints(c Config) []*endpoint {
	for _, path := range slices.Insert(listSiblingKubeconfigs(c.Kubeconfig), 0, c.Kubeconfig) {
		entry := readClusterEntry(path)
		if entry == nil || !isHTTPSURL(entry.Server) {
			continue
		}
		if entry.CertificateAuthority == "" && len(entry.CertificateAuthorityData) == 0 {
			continue
		}
		tlsConfig := rest.TLSClientConfig{CAFile: entry.CertificateAuthority, CAData: entry.CertificateAuthorityData, ServerName: entry.TLSServerName}
		if endpoints, err := newEndpoints(c, &rest.Config{Host: entry.Server, TLSClientConfig: tlsConfig}, defaultTimeouts.request); err == nil {
			return endpoints
		}
	}
	return nil
}
