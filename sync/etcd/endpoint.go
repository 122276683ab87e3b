package etcd

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// localMember holds the information needed to reach the member on this node.
type localMember struct {
	// endpoint is the client URL, such as https://127.0.0.1:2379.
	endpoint string
	// name is the member's name. It is empty if it depends on a variable that only the kubelet can resolve.
	name string
	// peerAddresses holds the host:port addresses on which the member listens for peers.
	peerAddresses []string
	// metricsURLs holds the URLs of the metrics and health endpoints that require no certificate.
	metricsURLs []string
	dialer      dialer
	// quotaBytes is the result of parseQuota.
	quotaBytes int64
}

// locateMember returns the member's endpoint and certificates. Configured values take precedence over those in the Pod.
// Files are read on every call because certificates are renewed.
func (e *Client) locateMember(pod *corev1.Pod) (localMember, error) {
	if pod == nil {
		return localMember{}, errors.New("query etcd: no etcd Pod found")
	}
	member, found := controlplane.Find(pod, controlplane.Etcd)
	if !found {
		return localMember{}, fmt.Errorf("query etcd: no container in Pod %s runs etcd, uses an etcd image or is named etcd; rename the container to etcd", podName(pod))
	}
	location := fmt.Sprintf("container %q of Pod %s", member.Container.Name, podName(pod))
	endpoint, err := e.clientEndpoint(pod, member, location)
	if err != nil {
		return localMember{}, err
	}
	memberDialer, err := e.newDialer(pod, member, location, strings.HasPrefix(endpoint, "https:"))
	if err != nil {
		return localMember{}, err
	}
	a := localMember{endpoint: endpoint, dialer: memberDialer, quotaBytes: parseQuota(member.Get("quota-backend-bytes"))}
	if name := member.Get("name"); controlplane.IsResolved(name) {
		a.name = name
	}
	for _, peer := range member.List("listen-peer-urls") {
		if u, err := toDialableURL(peer); err == nil {
			a.peerAddresses = append(a.peerAddresses, u.Host)
		}
	}
	for _, metricsURL := range member.List("listen-metrics-urls") {
		if u, err := toDialableURL(metricsURL); err == nil && u.Scheme == "http" {
			a.metricsURLs = append(a.metricsURLs, u.String())
		}
	}
	return a, nil
}

// clientEndpoint returns the member's client URL, preferring a loopback address.
func (e *Client) clientEndpoint(pod *corev1.Pod, member controlplane.Component, location string) (string, error) {
	const remedy = "set etcd.endpoint in the agent configuration"
	if e.config.Endpoint != "" {
		u, err := toDialableURL(e.config.Endpoint)
		if err != nil {
			return "", fmt.Errorf("etcd.endpoint: %w", err)
		}
		return u.String(), nil
	}
	switch {
	case !pod.Spec.HostNetwork:
		return "", fmt.Errorf("query etcd: Pod %s does not use the host network (spec.hostNetwork), so its URLs do not refer to the node; %s", podName(pod), remedy)
	case member.Get("config-file") != "":
		return "", fmt.Errorf("query etcd: %s uses --config-file, which perch does not read; %s, along with the certificates", location, remedy)
	}
	urls := append(member.List("listen-client-urls"), member.List("advertise-client-urls")...)
	if len(urls) == 0 && member.IncompleteReason != "" {
		return "", fmt.Errorf("query etcd: cannot determine the client URLs of %s: %s; %s, along with the certificates", location, member.IncompleteReason, remedy)
	}
	if len(urls) == 0 {
		// This is etcd's default (https://etcd.io/docs/v3.6/op-guide/configuration/).
		urls = []string{"http://localhost:2379"}
	}
	var first string
	var lastErr error
	for _, text := range urls {
		u, err := toDialableURL(text)
		switch {
		case err != nil:
			lastErr = err
		case isLoopbackHost(u.Hostname()):
			return u.String(), nil
		case first == "":
			first = u.String()
		}
	}
	if first == "" {
		return "", fmt.Errorf("query etcd: %s: --listen-client-urls: %w; %s", location, lastErr, remedy)
	}
	return first, nil
}

func isLoopbackHost(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// toDialableURL converts one of etcd's listen URLs into a URL that this node can connect to.
func toDialableURL(text string) (*url.URL, error) {
	if !controlplane.IsResolved(strings.ReplaceAll(text, controlplane.NodeIP, "")) {
		return nil, fmt.Errorf("%s contains a variable that only the kubelet can resolve", text)
	}
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return nil, err
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, fmt.Errorf("URL %q must start with http:// or https://", text)
	case u.Hostname() == "" || u.Port() == "":
		return nil, fmt.Errorf("URL %q must include a host and a port", text)
	}
	host := controlplane.ResolveHost(u.Hostname(), u.Port())
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
		if ip.To4() == nil {
			host = "::1"
		}
	}
	return &url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(host, u.Port())}, nil
}
