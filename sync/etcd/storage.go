package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// Storage is one etcd cluster in which an API server stores objects.
type Storage struct {
	// Member is the Pod of the cluster's member on this node, or nil.
	Member *corev1.Pod
	// Endpoints lists the URLs of the members, as the API server has them.
	Endpoints []string
	Server    controlplane.Settings
	// ReadFile reads a file in the API server's container.
	ReadFile func(path string) ([]byte, error)
}

// ListStorage returns the etcd clusters of an API server: that of --etcd-servers, and those of --etcd-servers-overrides.
func ListStorage(pods []*corev1.Pod, server controlplane.Component, readFile func(string) ([]byte, error)) []Storage {
	member, _, _ := controlplane.FindLocalEtcd(pods, server)
	all := []Storage{{Member: member, Endpoints: server.EtcdServers(), Server: server.Settings, ReadFile: readFile}}
	overrides := server.EtcdOverrides()
	for _, resource := range slices.Sorted(maps.Keys(overrides)) {
		endpoints := overrides[resource]
		if !slices.ContainsFunc(all, func(s Storage) bool { return slices.Equal(s.Endpoints, endpoints) }) {
			all = append(all, Storage{Endpoints: endpoints, Server: server.Settings, ReadFile: readFile})
		}
	}
	return all
}

// VisitStorage calls visit for each key that starts with dir, which must end in a slash, and that follows the key after. It reads
// in pages, and the pages need not have the same revision. If the member on this node fails, or if there is none, it continues
// with the other members and the API server's client certificate.
func (e *Client) VisitStorage(ctx context.Context, s Storage, dir, after string, visit func(key string, value []byte)) error {
	visitFrom := func(k dialer, endpoint string) error {
		return k.visitValues(ctx, endpoint, e.config.Timeout, dir, after, func(key string, value []byte) {
			after = key
			visit(key, value)
		})
	}
	var errs []error
	if s.Member != nil {
		local, err := e.locateMember(s.Member)
		if err == nil {
			err = visitFrom(local.dialer, local.endpoint)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		errs = append(errs, err)
	}
	remote, err := e.newServerDialer(s)
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	for _, endpoint := range s.Endpoints {
		u, err := toDialableURL(endpoint)
		if err == nil {
			err = visitFrom(remote, u.String())
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		return errors.New("query etcd: the API server has no --etcd-servers")
	}
	return errors.Join(errs...)
}

// newServerDialer loads the certificates with which an API server connects to etcd.
func (e *Client) newServerDialer(s Storage) (dialer, error) {
	k := dialer{dial: e.config.Dial, connect: e.config.Connect}
	files := map[string][]byte{}
	for _, flag := range []string{"etcd-cafile", "etcd-certfile", "etcd-keyfile"} {
		if path := s.Server.Get(flag); path != "" {
			data, err := s.ReadFile(path)
			if err != nil {
				return k, fmt.Errorf("query etcd: read the API server's --%s: %w", flag, err)
			}
			files[flag] = data
		}
	}
	if ca, isSet := files["etcd-cafile"]; isSet {
		k.rootCAs = x509.NewCertPool()
		if !k.rootCAs.AppendCertsFromPEM(ca) {
			return k, errors.New("query etcd: the API server's --etcd-cafile has no certificate")
		}
	}
	if certificate, isSet := files["etcd-certfile"]; isSet {
		pair, err := tls.X509KeyPair(certificate, files["etcd-keyfile"])
		if err != nil {
			return k, fmt.Errorf("query etcd: load the API server's --etcd-certfile and --etcd-keyfile: %w", err)
		}
		k.certificates = []tls.Certificate{pair}
	}
	return k, nil
}
