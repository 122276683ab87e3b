package controlplane

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// These flags of etcd list the URLs on which it listens.
const (
	EtcdClientURLs     = "listen-client-urls"
	EtcdClientHTTPURLs = "listen-client-http-urls"
	EtcdMetricsURLs    = "listen-metrics-urls"
	EtcdPeerURLs       = "listen-peer-urls"
)

// Endpoint is a TCP address.
type Endpoint struct {
	// Host may be NodeIP, or contain another variable.
	Host string
	Port int
}

func (e Endpoint) String() string {
	port := strconv.Itoa(e.Port)
	switch {
	case e.Host == NodeIP:
		return "port " + port + " of the Pod's address"
	case strings.Contains(e.Host, ":"):
		return "[" + e.Host + "]:" + port
	default:
		return e.Host + ":" + port
	}
}

// IsLoopback reports whether only local processes can connect to the endpoint.
func (e Endpoint) IsLoopback() bool {
	address, _ := netip.ParseAddr(e.Host) // A name yields the zero value.
	return address.IsLoopback() || strings.EqualFold(e.Host, "localhost")
}

// MayAccept reports whether a server that listens on the endpoint may get the connections to target. It is false only if
// that is impossible on any node.
func (e Endpoint) MayAccept(target Endpoint) bool {
	bound, _ := netip.ParseAddr(e.Host)
	wanted, _ := netip.ParseAddr(target.Host)
	isKnown := func(endpoint Endpoint, address netip.Addr) bool {
		return address.IsValid() || endpoint.Host == NodeIP || endpoint.IsLoopback()
	}
	switch {
	case e.Port != target.Port:
		return false
	case bound.IsUnspecified(), wanted.IsUnspecified(), !isKnown(e, bound), !isKnown(target, wanted):
		return true
	case bound.IsValid() && wanted.IsValid():
		return bound.Unmap() == wanted.Unmap()
	default: // The kubelet never selects a loopback address for a node or a Pod.
		return e.IsLoopback() == target.IsLoopback()
	}
}

// Listener is an endpoint on which a component serves.
type Listener struct {
	Endpoint
	// Flag is the flag that lists the URL of an etcd listener. It is empty for the other components.
	Flag   string
	HasTLS bool
}

// defaultSecurePorts holds the defaults of --secure-port (k8s.io/kubernetes/pkg/cluster/ports).
var defaultSecurePorts = map[string]string{APIServer: "6443", ControllerManager: "10257", Scheduler: "10259", CloudControllerManager: "10258"}

// Listeners returns the TCP listeners of a component, and false if its flags do not reveal all of their ports.
func (c Component) Listeners() ([]Listener, bool) {
	if c.IncompleteReason != "" {
		return nil, false
	}
	if c.Name == Etcd {
		return c.etcdListeners()
	}
	port, err := strconv.Atoi(cmp.Or(c.Get("secure-port"), defaultSecurePorts[c.Name]))
	if err != nil || port == 0 {
		return nil, err == nil
	}
	return []Listener{{Endpoint: Endpoint{Host: cmp.Or(c.Get("bind-address"), "0.0.0.0"), Port: port}, HasTLS: true}}, true
}

func (c Component) etcdListeners() (listeners []Listener, isKnown bool) {
	if c.Get("config-file") != "" {
		return nil, false
	}
	defaults := map[string]string{EtcdClientURLs: "http://localhost:2379", EtcdPeerURLs: "http://localhost:2380"}
	for _, flag := range []string{EtcdClientURLs, EtcdClientHTTPURLs, EtcdMetricsURLs, EtcdPeerURLs} {
		for address := range strings.SplitSeq(cmp.Or(c.Get(flag), defaults[flag]), ",") {
			if address = strings.TrimSpace(address); address == "" || strings.HasPrefix(address, "unix") {
				continue
			}
			endpoint, isValid := ParseEndpoint(address)
			if !isValid {
				return nil, false
			}
			listeners = append(listeners, Listener{Endpoint: endpoint, Flag: flag, HasTLS: strings.HasPrefix(address, "https://")})
		}
	}
	return listeners, true
}

// ParseEndpoint returns the endpoint of an HTTP or HTTPS URL with a port. Unlike url.Parse, it accepts a variable as the host.
func ParseEndpoint(address string) (Endpoint, bool) {
	scheme, rest, _ := strings.Cut(address, "://")
	port, err := strconv.Atoi(urlPort(rest))
	host, _, hasPort := strings.CutLast(rest, ":")
	if (scheme != "http" && scheme != "https") || err != nil || !hasPort {
		return Endpoint{}, false
	}
	return Endpoint{Host: cmp.Or(strings.Trim(host, "[]"), "0.0.0.0"), Port: port}, true
}

// NetworkProbe is a probe that connects to a port.
type NetworkProbe struct {
	// Field is the name of the probe in its container, such as "livenessProbe".
	Field  string
	Spec   *corev1.Probe
	Target Endpoint
}

// ListNetworkProbes returns the HTTP, TCP and gRPC probes of a container. The port is 0 if the container lacks its name.
func ListNetworkProbes(container corev1.Container) (probes []NetworkProbe) {
	for _, probe := range []NetworkProbe{
		{Field: "startupProbe", Spec: container.StartupProbe},
		{Field: "readinessProbe", Spec: container.ReadinessProbe},
		{Field: "livenessProbe", Spec: container.LivenessProbe},
	} {
		var host string
		var port intstr.IntOrString
		switch spec := probe.Spec; {
		case spec == nil:
			continue
		case spec.HTTPGet != nil:
			host = spec.HTTPGet.Host
			port = spec.HTTPGet.Port
		case spec.TCPSocket != nil:
			host = spec.TCPSocket.Host
			port = spec.TCPSocket.Port
		case spec.GRPC != nil:
			port = intstr.FromInt32(spec.GRPC.Port)
		default:
			continue
		}
		probe.Target = Endpoint{Host: cmp.Or(host, NodeIP), Port: FindPort(container, port)}
		probes = append(probes, probe)
	}
	return probes
}

// FindPort returns the number of a port, or 0 if the container has no port with that name.
func FindPort(container corev1.Container, port intstr.IntOrString) int {
	for _, declared := range container.Ports {
		if port.Type == intstr.String && declared.Name == port.StrVal {
			return int(declared.ContainerPort)
		}
	}
	return port.IntValue()
}
