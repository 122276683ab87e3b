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

// access is how this node's member is reached.
type access struct {
	endpoint string   // like https://127.0.0.1:2379
	name     string   // the member's, or empty if only the kubelet knows it
	peers    []string // host:port where it listens for other members
	metrics  []string // URLs of its metrics and health endpoints, which need no certificate
	keys     keys
	quota    int64 // see quotaOf
}

// access finds the member's endpoint and certificates: those that are configured, else those that its Pod names. Files are read anew
// each time, since certificates are renewed.
func (e *Etcd) access(pod *corev1.Pod) (access, error) {
	if pod == nil {
		return access{}, errors.New("ask etcd: there is no Pod of it")
	}
	member, found := controlplane.Find(pod, controlplane.Etcd)
	if !found {
		return access{}, fmt.Errorf("ask etcd: none of the containers of Pod %s runs etcd, has an image of that name or is called etcd; call it etcd", podName(pod))
	}
	where := fmt.Sprintf("container %q of Pod %s", member.Container.Name, podName(pod))
	endpoint, err := e.endpoint(pod, member, where)
	if err != nil {
		return access{}, err
	}
	k, err := e.keys(pod, member, where, strings.HasPrefix(endpoint, "https:"))
	if err != nil {
		return access{}, err
	}
	a := access{endpoint: endpoint, keys: k, quota: quotaOf(member.Get("quota-backend-bytes"))}
	if name := member.Get("name"); controlplane.IsKnown(name) {
		a.name = name
	}
	for _, peer := range member.List("listen-peer-urls") {
		if u, err := local(peer); err == nil {
			a.peers = append(a.peers, u.Host)
		}
	}
	for _, at := range member.List("listen-metrics-urls") {
		if u, err := local(at); err == nil && u.Scheme == "http" {
			a.metrics = append(a.metrics, u.String())
		}
	}
	return a, nil
}

// endpoint is where the member answers its clients: on loopback, if it does.
func (e *Etcd) endpoint(pod *corev1.Pod, member controlplane.Component, where string) (string, error) {
	const remedy = "set etcd.endpoint in the agent's configuration"
	if e.config.Endpoint != "" {
		u, err := local(e.config.Endpoint)
		if err != nil {
			return "", fmt.Errorf("etcd.endpoint: %w", err)
		}
		return u.String(), nil
	}
	switch {
	case !pod.Spec.HostNetwork:
		return "", fmt.Errorf("ask etcd: Pod %s has a network of its own (spec.hostNetwork), so its URLs are not the node's; %s", podName(pod), remedy)
	case member.Get("config-file") != "":
		return "", fmt.Errorf("ask etcd: %s takes its settings from --config-file, which is not read here; %s, and the certificates", where, remedy)
	}
	urls := append(member.List("listen-client-urls"), member.List("advertise-client-urls")...)
	if len(urls) == 0 && member.Hidden != "" {
		return "", fmt.Errorf("ask etcd: where %s listens is not known: %s; %s, and the certificates", where, member.Hidden, remedy)
	}
	if len(urls) == 0 {
		urls = []string{"http://localhost:2379"} // etcd's own default (https://etcd.io/docs/v3.6/op-guide/configuration/)
	}
	var first string
	var wrong error
	for _, text := range urls {
		u, err := local(text)
		switch {
		case err != nil:
			wrong = err
		case u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback():
			return u.String(), nil
		case first == "":
			first = u.String()
		}
	}
	if first == "" {
		return "", fmt.Errorf("ask etcd: %s: --listen-client-urls: %w; %s", where, wrong, remedy)
	}
	return first, nil
}

// local turns a URL that etcd listens at into one that this node can connect to.
func local(text string) (*url.URL, error) {
	if !controlplane.IsKnown(strings.ReplaceAll(text, controlplane.NodeIP, "")) {
		return nil, fmt.Errorf("%s has a variable that only the kubelet knows", text)
	}
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return nil, err
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, fmt.Errorf("%q is neither http:// nor https://", text)
	case u.Hostname() == "" || u.Port() == "":
		return nil, fmt.Errorf("%q has no host or no port", text)
	}
	host := controlplane.Resolve(u.Hostname(), u.Port())
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
		if ip.To4() == nil {
			host = "::1"
		}
	}
	return &url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(host, u.Port())}, nil
}
