package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"net/url"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
)

// ClusterProber sends the requests that show whether clients can use the cluster. It needs only the kubelet's credential.
type ClusterProber struct{ *connection }

// Endpoint is the control-plane endpoint as one node sees it.
type Endpoint struct {
	kubeapi.Endpoint
	// IsNodeAddress is true if the endpoint has the address of a single node, rather than one that can move.
	IsNodeAddress bool
	// IsLocalAPIServer is true if the endpoint is nothing but this node's API server.
	IsLocalAPIServer bool
}

var (
	// ErrNoEndpoint indicates that no kubeconfig on the node names an endpoint that can be reached without a proxy.
	ErrNoEndpoint = errors.New("no kubeconfig on this node names the control-plane endpoint")
	// ErrAdmissionUnknown indicates that no API server could be asked about admission.
	ErrAdmissionUnknown = errors.New("no API server could be asked")
)

// FindEndpoint returns the control-plane endpoint with its addresses, or ErrNoEndpoint. If its name cannot be resolved,
// the endpoint is returned together with that error.
func (p *ClusterProber) FindEndpoint(ctx context.Context, installed render.Manifests) (Endpoint, error) {
	found, exists := kubeapi.FindEndpoint(p.findKubeconfig())
	if !exists {
		return Endpoint{}, ErrNoEndpoint
	}
	p.config.Heartbeat()
	found, err := found.Resolve(ctx)
	hasAddressIn := func(hosts ...string) bool {
		return slices.ContainsFunc(hosts, func(host string) bool {
			address, err := netip.ParseAddr(host)
			return err == nil && slices.Contains(found.Addresses, address.Unmap())
		})
	}
	// The addresses of the interfaces are of no use here, because they include the virtual address on the node that holds it.
	isOwnAddress := hasAddressIn("127.0.0.1", "::1", p.config.NodeIP, findAdvertisedAddress(installed))
	local := locateAPIServerURL(installed)
	var peerHosts []string
	for _, peer := range p.listPeers(installed) {
		peerHosts = append(peerHosts, parseURL(peer).Hostname())
	}
	return Endpoint{
		Endpoint:         found,
		IsNodeAddress:    isOwnAddress || hasAddressIn(peerHosts...),
		IsLocalAPIServer: isOwnAddress && local.Port() == found.Port() && !hasAddressIn(peerHosts...),
	}, err
}

// CheckEndpoint tries an endpoint once, and returns an error unless it answers.
func (p *ClusterProber) CheckEndpoint(ctx context.Context, endpoint kubeapi.Endpoint) error {
	p.config.Heartbeat()
	return endpoint.Check(ctx)
}

// CheckAdmission returns an error unless the API server among the installed Pods gives a verdict on a Pod. It returns
// ErrAdmissionUnknown if there is no such server, or the kubelet has no usable credential.
func (p *ClusterProber) CheckAdmission(ctx context.Context, installed render.Manifests) error {
	client, isUsable := p.newLocalKubeletClient(installed)
	if !isUsable {
		return ErrAdmissionUnknown
	}
	p.config.Heartbeat()
	return client.CheckAdmission(ctx, p.config.NodeName)
}

// CheckPeerAdmission is like CheckAdmission for the API servers of the other nodes, and returns nil if any of them gives a
// verdict. A server that is down or that rejects the kubelet says nothing about admission.
func (p *ClusterProber) CheckPeerAdmission(ctx context.Context, installed render.Manifests) error {
	p.config.Heartbeat()
	peers := p.listPeers(installed)
	first, errs := wait.First(ctx, len(peers), 0, func(ctx context.Context, i int) error { return p.askOtherServer(ctx, peers[i]) })
	if first >= 0 {
		return nil
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return kubeapi.StatusCode(err) != 0 && !kubeapi.IsDenied(err) }); i >= 0 {
		return errs[i]
	}
	// The endpoint may lead to a server that this node does not know. It may also lead back here, so its failure says nothing.
	if endpoint, err := p.FindEndpoint(ctx, installed); err == nil && !endpoint.IsLocalAPIServer && p.askOtherServer(ctx, endpoint.URL) == nil {
		return nil
	}
	return ErrAdmissionUnknown
}

// CheckKMS asks the API server among the installed Pods about its KMS providers; see kubeapi.Client.CheckKMS.
func (p *ClusterProber) CheckKMS(ctx context.Context, installed render.Manifests) error {
	p.config.Heartbeat()
	return p.newProbeClient(installed).CheckKMS(ctx)
}

// newProbeClient returns a client for the health endpoints of this node's API server. It is anonymous if the kubelet has no credential.
func (c *connection) newProbeClient(installed render.Manifests) kubeapi.Client {
	client, isUsable := c.newLocalKubeletClient(installed)
	if !isUsable {
		client = kubeapi.Client{URL: locateAPIServerURL(installed).String(), TLS: &tls.Config{InsecureSkipVerify: true}} //nolint:gosec // The request is local, and has no credential.
	}
	return client
}

func (p *ClusterProber) askOtherServer(ctx context.Context, server string) error {
	client, err := p.NewKubeletClient(server)
	if err != nil {
		return ErrAdmissionUnknown
	}
	client.TLS.ServerName = "" // The kubeconfig may name this node, which the certificate of another server does not.
	return client.CheckAdmission(ctx, p.config.NodeName)
}

func (p *ClusterProber) findKubeconfig() string {
	return cmp.Or(p.kubeconfigPath(), p.config.KubeletKubeconfig)
}

func (p *ClusterProber) listPeers(installed render.Manifests) []string {
	if p.config.ListPeers == nil {
		return nil
	}
	return p.config.ListPeers(cmp.Or(locateAPIServerURL(installed).Port(), "6443"))
}

// locateAPIServerURL returns the URL of the API server among the given Pods. It is empty if that is unknown.
func locateAPIServerURL(manifests render.Manifests) *url.URL {
	server, _ := LocateAPIServer(manifests) // The health check reports an unknown address.
	return parseURL(server)
}

// parseURL returns an empty URL for invalid text.
func parseURL(text string) *url.URL {
	if parsed, err := url.Parse(text); err == nil {
		return parsed
	}
	return &url.URL{}
}

func findAdvertisedAddress(manifests render.Manifests) string {
	if _, server, exists := controlplane.FindAmong(manifests.ListPods(), controlplane.APIServer); exists {
		return server.Get("advertise-address")
	}
	return ""
}
