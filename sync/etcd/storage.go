package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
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
// in pages, and the pages need not have the same revision. Each is a linearizable read from whichever member responds first:
// the one on this node, or one of the API server's endpoints. The connections stay open for the next call.
func (e *Client) VisitStorage(ctx context.Context, s Storage, dir, after string, visit func(key string, value []byte)) error {
	members, locateErr := e.locateEndpoints(s)
	if s.Member != nil {
		local, err := e.locateMember(s.Member)
		if err == nil {
			members = slices.Insert(members, 0, local)
		}
		locateErr = errors.Join(err, locateErr)
	}
	if len(members) == 0 {
		return locateErr
	}
	readPage := func(request *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
		return callAny(ctx, e.pool, members, func(ctx context.Context, conn grpc.ClientConnInterface) (*etcdserverpb.RangeResponse, error) {
			return requestPage(ctx, conn, request)
		})
	}
	if err := visitValues(readPage, dir, after, visit); err != nil {
		return errors.Join(err, locateErr)
	}
	return nil
}

// locateEndpoints returns the endpoints of an API server that perch can dial, with the API server's certificates. The error
// explains why any are missing, and is never nil if all are.
func (e *Client) locateEndpoints(s Storage) (members []localMember, err error) {
	if len(s.Endpoints) == 0 {
		return nil, errors.New("query etcd: the API server has no --etcd-servers")
	}
	remote, err := e.newServerDialer(s)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, endpoint := range s.Endpoints {
		u, err := toDialableURL(endpoint)
		if err != nil {
			errs = append(errs, fmt.Errorf("query etcd: the API server's --etcd-servers: %w", err))
			continue
		}
		members = append(members, localMember{endpoint: u.String(), dialer: remote})
	}
	return members, errors.Join(errs...)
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
