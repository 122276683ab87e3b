package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// dialer holds the dial functions, trusted CAs and client certificate for connecting to members.
type dialer struct {
	dial         func(ctx context.Context, network, address string) (net.Conn, error)
	connect      func(address string) (grpc.ClientConnInterface, error) // See Config.Connect.
	rootCAs      *x509.CertPool
	certificates []tls.Certificate
}

// tlsConfig returns the TLS configuration for one server. etcd's certificates list the server's addresses.
func (k dialer) tlsConfig(host string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: k.rootCAs, Certificates: k.certificates, ServerName: host, NextProtos: []string{"h2"}}
}

// newDialer loads the certificates. Unless one is configured, the client certificate is kubeadm's healthcheck-client
// certificate or, failing that, the server certificate, which kubeadm also issues for client authentication.
func (e *Client) newDialer(pod *corev1.Pod, member controlplane.Component, location string, usesTLS bool) (dialer, error) {
	k := dialer{dial: e.config.Dial, connect: e.config.Connect}
	if !usesTLS && e.config.CertificateAuthority == "" {
		return k, nil
	}
	hostPath := func(flag string) (string, error) {
		return controlplane.HostFile(pod, member.Container, member.Get(flag))
	}
	var err error
	caFile := e.config.CertificateAuthority
	if caFile == "" {
		if caFile, err = hostPath("trusted-ca-file"); err != nil {
			return k, fmt.Errorf("query etcd: %s: --trusted-ca-file: %w; set etcd.certificateAuthority in the agent configuration", location, err)
		}
	}
	caPEM, err := os.ReadFile(caFile)
	if err != nil {
		return k, fmt.Errorf("query etcd: read CA certificate: %w; to use another file, set etcd.certificateAuthority in the agent configuration", err)
	}
	k.rootCAs = x509.NewCertPool()
	if !k.rootCAs.AppendCertsFromPEM(caPEM) {
		return k, fmt.Errorf("query etcd: no certificate found in %s", caFile)
	}
	certificate, key := e.config.ClientCertificate, e.config.ClientKey
	if certificate == "" && key == "" {
		if certificate, err = hostPath("cert-file"); err == nil {
			key, err = hostPath("key-file")
		}
		if err != nil {
			if member.Get("client-cert-auth") != "true" {
				return k, nil
			}
			return k, fmt.Errorf("query etcd: %s: --cert-file and --key-file: %w; set etcd.clientCertificate and etcd.clientKey in the agent configuration", location, err)
		}
		certificate, key = preferHealthcheckClient(certificate, key)
	}
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return k, fmt.Errorf("query etcd: load client certificate %s and key %s: %w; to use other files, set etcd.clientCertificate and "+
			"etcd.clientKey in the agent configuration",
			certificate, key, err)
	}
	k.certificates = []tls.Certificate{pair}
	return k, nil
}

// preferHealthcheckClient returns kubeadm's healthcheck-client certificate and key if they exist in the directory of
// the server certificate. Otherwise it returns its arguments.
func preferHealthcheckClient(certificate, key string) (string, string) {
	base := filepath.Join(filepath.Dir(certificate), "healthcheck-client")
	for _, name := range []string{base + ".crt", base + ".key"} {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return certificate, key
		}
	}
	return base + ".crt", base + ".key"
}
