package kubeapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/wait"
)

// endpointTimeout limits one request to an endpoint. The API server allows two seconds for its own check of etcd.
const endpointTimeout = 3 * time.Second

// Endpoint is the URL under which clients use the cluster, which kubeadm calls the control-plane endpoint.
type Endpoint struct {
	URL string `json:"url"`
	// Kubeconfig is the file that names the URL and its CA. The credential in that file is never used.
	Kubeconfig string `json:"kubeconfig"`
	// Addresses holds the result of Resolve.
	Addresses []netip.Addr `json:"addresses"`
}

// FindEndpoint returns the endpoint from kubeadm's kubeconfigs for an administrator or, on a node without them, from the
// kubelet's. It returns false if there is none, or if clients reach it through a proxy.
//
// On a control-plane node, kubeadm points the kubelet at the local API server (cmd/kubeadm/app/phases/kubeconfig).
func FindEndpoint(kubeletKubeconfig string) (Endpoint, bool) {
	if kubeletKubeconfig == "" {
		return Endpoint{}, false
	}
	dir := filepath.Dir(kubeletKubeconfig)
	return readEndpoint(filepath.Join(dir, "admin.conf"), filepath.Join(dir, "super-admin.conf"), kubeletKubeconfig)
}

// IsServerAnswering reports whether the API server in a kubeconfig answers with a valid certificate, even if it is not ready.
func IsServerAnswering(ctx context.Context, file string) bool {
	endpoint, exists := readEndpoint(file)
	if !exists {
		return false
	}
	endpoint, _ = endpoint.Resolve(ctx) // Check fails without an address.
	err := endpoint.Check(ctx)
	return err == nil || StatusCode(err) == http.StatusInternalServerError
}

// readEndpoint returns the endpoint in the first kubeconfig that can be read.
func readEndpoint(files ...string) (Endpoint, bool) {
	for _, file := range files {
		cluster, err := readCluster(file)
		if err != nil {
			continue
		}
		server, err := url.Parse(cluster.Server)
		if err != nil || server.Scheme != "https" || server.Hostname() == "" || cluster.ProxyURL != "" {
			return Endpoint{}, false
		}
		server.User = nil
		return Endpoint{URL: strings.TrimSuffix(server.String(), "/"), Kubeconfig: file}, true
	}
	return Endpoint{}, false
}

func readCluster(file string) (kubeconfig.Cluster, error) {
	data, err := os.ReadFile(file) //nolint:gosec // The kubelet's flags name the directory.
	if err != nil {
		return kubeconfig.Cluster{}, err
	}
	cluster, _, err := parseCurrent(data, filepath.Dir(file))
	return cluster, err
}

// Host returns the name or the address in the URL.
func (e Endpoint) Host() string { return e.parse().Hostname() }

// Port returns the port in the URL, or the default of HTTPS.
func (e Endpoint) Port() string { return cmp.Or(e.parse().Port(), "443") }

func (e Endpoint) parse() *url.URL {
	if parsed, err := url.Parse(e.URL); err == nil {
		return parsed
	}
	return &url.URL{}
}

// Resolve returns the endpoint with the addresses of its host.
func (e Endpoint) Resolve(ctx context.Context) (Endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", e.Host())
	for i, address := range addresses {
		addresses[i] = address.Unmap()
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	e.Addresses = slices.Compact(addresses)
	return e, err
}

// NotCheckedFromOutside qualifies an answer from an endpoint for which IsOnLoopbackInterface is true.
const NotCheckedFromOutside = "not checked from outside, because this node has the address on its loopback interface"

// IsOnLoopbackInterface reports whether this machine has a routable address of the endpoint on lo, as with kube-vip in BGP mode.
// Its requests then succeed even if no other machine can reach that address.
func (e Endpoint) IsOnLoopbackInterface() bool {
	if len(e.Addresses) == 0 {
		return false
	}
	loopback, err := net.InterfaceByName("lo")
	if err != nil {
		return false
	}
	addresses, _ := loopback.Addrs() // The list is empty after an error.
	return slices.ContainsFunc(addresses, func(address net.Addr) bool {
		prefix, err := netip.ParsePrefix(address.String())
		return err == nil && !prefix.Addr().IsLoopback() && slices.Contains(e.Addresses, prefix.Addr())
	})
}

// Check sends one request without a credential to each address, and returns nil if a ready API server answers at any of
// them. A denial is an answer, because anonymous requests may be disabled. The certificate must be valid, since a kubelet or
// a scheduler behind a wrong port would deny the request too.
func (e Endpoint) Check(ctx context.Context) error {
	cluster, err := readCluster(e.Kubeconfig)
	if err != nil {
		return fmt.Errorf("read the CA from %s: %w", e.Kubeconfig, err)
	}
	trust, err := newTLSConfig(os.ReadFile, cluster)
	if err != nil {
		return fmt.Errorf("read the CA of %s: %w", e.Kubeconfig, err)
	}
	trust.ServerName = cmp.Or(cluster.TLSServerName, e.Host())
	trust.InsecureSkipVerify = cluster.InsecureSkipTLSVerify //nolint:gosec // The kubeconfig asks for it.

	first, errs := wait.First(ctx, len(e.Addresses), 0, func(ctx context.Context, i int) error {
		client := Client{URL: e.URL, TLS: trust, Timeout: endpointTimeout, address: net.JoinHostPort(e.Addresses[i].String(), e.Port())}
		if err := client.Get(ctx, "/readyz", nil); !IsDenied(err) {
			return err
		}
		return nil
	})
	if first >= 0 {
		return nil
	}
	return cmp.Or(append(errs, errors.New("its name has no address"))...)
}
