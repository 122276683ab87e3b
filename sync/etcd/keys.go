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

// keys has the dialer, the trusted authorities and the client certificate for a member.
type keys struct {
	dial         func(ctx context.Context, network, address string) (net.Conn, error)
	connect      func(address string) (grpc.ClientConnInterface, error) // see Config.Connect
	authorities  *x509.CertPool
	certificates []tls.Certificate
}

// config is for one server. etcd's own certificates name its addresses.
func (k keys) config(host string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: k.authorities, Certificates: k.certificates, ServerName: host, NextProtos: []string{"h2"}}
}

// keys reads the certificates. Without configuration the client certificate is kubeadm's healthcheck-client beside the server's, else the server's own,
// which kubeadm makes valid for clients too.
func (e *Etcd) keys(pod *corev1.Pod, member controlplane.Component, where string, needed bool) (keys, error) {
	k := keys{dial: e.config.Dial, connect: e.config.Connect}
	if !needed && e.config.CertificateAuthority == "" {
		return k, nil
	}
	file := func(flag string) (string, error) {
		return controlplane.HostFile(pod, member.Container, member.Get(flag))
	}
	var err error
	authority := e.config.CertificateAuthority
	if authority == "" {
		if authority, err = file("trusted-ca-file"); err != nil {
			return k, fmt.Errorf("ask etcd: %s: --trusted-ca-file: %w; set etcd.certificateAuthority in the agent's configuration", where, err)
		}
	}
	text, err := os.ReadFile(authority)
	if err != nil {
		return k, fmt.Errorf("ask etcd: read the certificate authority: %w; etcd.certificateAuthority in the agent's configuration can name another file", err)
	}
	k.authorities = x509.NewCertPool()
	if !k.authorities.AppendCertsFromPEM(text) {
		return k, fmt.Errorf("ask etcd: there is no certificate in %s", authority)
	}
	certificate, key := e.config.ClientCertificate, e.config.ClientKey
	if certificate == "" && key == "" {
		if certificate, err = file("cert-file"); err == nil {
			key, err = file("key-file")
		}
		if err != nil {
			if member.Get("client-cert-auth") != "true" {
				return k, nil
			}
			return k, fmt.Errorf("ask etcd: %s: --cert-file and --key-file: %w; set etcd.clientCertificate and etcd.clientKey in the agent's configuration", where, err)
		}
		certificate, key = besides(certificate, key)
	}
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return k, fmt.Errorf("ask etcd: read the client's certificate %s and its key %s: %w; etcd.clientCertificate and etcd.clientKey in the agent's configuration can name others",
			certificate, key, err)
	}
	k.certificates = []tls.Certificate{pair}
	return k, nil
}

// besides is kubeadm's pair for health checks in the folder of the server's certificate, or the server's own.
func besides(certificate, key string) (string, string) {
	base := filepath.Join(filepath.Dir(certificate), "healthcheck-client")
	for _, name := range []string{base + ".crt", base + ".key"} {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return certificate, key
		}
	}
	return base + ".crt", base + ".key"
}
