package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// ReadServingChain returns the certificates that the API server in a Pod presents for a server name, which may be empty. It
// returns nil if the server does not answer on the host's network.
func ReadServingChain(ctx context.Context, installed render.Manifest, serverName string) []*x509.Certificate {
	url, err := LocateAPIServer(render.Manifests{installed})
	if err != nil || url == "" || !installed.Pod.Spec.HostNetwork {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	// A resumed session would show the certificate of an earlier handshake, so there is no session cache. The handshake still
	// proves that the server has the certificate's key.
	dialer := tls.Dialer{Config: &tls.Config{ServerName: serverName, InsecureSkipVerify: true}} //nolint:gosec // Nothing is sent.
	connection, err := dialer.DialContext(ctx, "tcp", strings.TrimPrefix(url, "https://"))
	if err != nil {
		return nil
	}
	defer connection.Close() //nolint:errcheck // Nothing was written.
	return connection.(*tls.Conn).ConnectionState().PeerCertificates
}

// ReadServingChain calls the function of the same name.
func (n *Node) ReadServingChain(ctx context.Context, installed render.Manifest, serverName string) []*x509.Certificate {
	n.config.Heartbeat()
	return ReadServingChain(ctx, installed, serverName)
}
