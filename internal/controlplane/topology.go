package controlplane

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// maxEtcdMembers is the largest size that etcd recommends for a cluster (https://etcd.io/docs/v3.6/faq/). More members
// than this are taken to be separate clusters, such as those of single-node sites.
const maxEtcdMembers = 7

// Topology describes a control plane as far as its graceful shutdown depends on it.
type Topology struct {
	// IsMultiNode is true if another node can serve clients while one node restarts.
	IsMultiNode bool
	// EtcdMembers is the number of etcd members that run beside the API servers. It is 0 for an external etcd.
	EtcdMembers int
	// EtcdURLs holds one client URL for each of those members. It is empty unless all of them are known.
	EtcdURLs []string
}

// InferTopology derives the topology from the Pods of each node. Manifests do not identify their cluster, and kubeadm
// upgrade reduces --initial-cluster to the local member, so the nodes count as one cluster unless they contradict that.
func InferTopology(nodes [][]*corev1.Pod) Topology {
	apiServers := 0
	var members []Component
	for _, pods := range nodes {
		_, server, found := FindAmong(pods, APIServer)
		if !found {
			continue
		}
		apiServers++
		if _, member, found := FindLocalEtcd(pods, server); found {
			members = append(members, member)
		}
	}
	if len(members) > maxEtcdMembers {
		return Topology{}
	}
	topology := Topology{IsMultiNode: apiServers > 1}
	if hasSeparateClusters(members) {
		return topology
	}
	topology.EtcdMembers = len(members)
	for _, member := range members {
		clientURL := findRemoteClientURL(member)
		if clientURL == "" || slices.Contains(topology.EtcdURLs, clientURL) {
			topology.EtcdURLs = nil
			break
		}
		topology.EtcdURLs = append(topology.EtcdURLs, clientURL)
	}
	return topology
}

// FindAmong returns the first Pod that runs the named component, and that component.
func FindAmong(pods []*corev1.Pod, name string) (*corev1.Pod, Component, bool) {
	for _, pod := range pods {
		if component, found := Find(pod, name); found {
			return pod, component, true
		}
	}
	return nil, Component{}, false
}

// FindLocalEtcd returns the etcd member among a node's Pods that listens on a port in the API server's --etcd-servers. The
// port distinguishes it from a second etcd, such as one for events.
func FindLocalEtcd(pods []*corev1.Pod, server Component) (*corev1.Pod, Component, bool) {
	for _, pod := range pods {
		member, found := Find(pod, Etcd)
		if !found || IsSecondEtcd(member, server) {
			continue
		}
		for _, listener := range member.List("listen-client-urls") {
			if slices.ContainsFunc(server.EtcdServers(), func(endpoint string) bool { return urlPort(endpoint) == urlPort(listener) }) {
				return pod, member, true
			}
		}
	}
	return nil, Component{}, false
}

// EtcdServers returns the distinct endpoints of an API server. A repeated --etcd-servers extends the list.
func (c Component) EtcdServers() []string {
	var endpoints []string
	for _, value := range c.Values("etcd-servers") {
		for endpoint := range strings.SplitSeq(value, ",") {
			if endpoint = strings.TrimSuffix(endpoint, "/"); endpoint != "" && !slices.Contains(endpoints, endpoint) {
				endpoints = append(endpoints, endpoint)
			}
		}
	}
	return endpoints
}

// InitialClusterEntries returns the entries by which --initial-cluster lists an etcd member.
func (c Component) InitialClusterEntries() (entries []string) {
	for _, peerURL := range c.List("initial-advertise-peer-urls") {
		entries = append(entries, c.Get("name")+"="+peerURL)
	}
	return entries
}

// IsUsedBy reports whether an API server stores its data in the topology's etcd members, rather than in an external etcd.
func (t Topology) IsUsedBy(server Component) bool {
	return t.EtcdMembers > 0 && slices.ContainsFunc(server.EtcdServers(), func(endpoint string) bool {
		return IsLoopbackURL(endpoint) || strings.Contains(endpoint, NodeIP) || slices.Contains(t.EtcdURLs, endpoint)
	})
}

// hasSeparateClusters reports whether two members name several peers each, but none in common.
func hasSeparateClusters(members []Component) bool {
	for _, a := range members {
		for _, b := range members {
			peersA := a.List("initial-cluster")
			peersB := b.List("initial-cluster")
			hasCommonPeer := slices.ContainsFunc(peersA, func(peer string) bool { return slices.Contains(peersB, peer) })
			if len(peersA) > 1 && len(peersB) > 1 && !hasCommonPeer {
				return true
			}
		}
	}
	return false
}

// findRemoteClientURL returns a URL at which a member serves the clients on other nodes, or "".
func findRemoteClientURL(member Component) string {
	for _, advertised := range member.List("advertise-client-urls") {
		isServed := slices.ContainsFunc(member.List("listen-client-urls"), func(listener string) bool { return canServe(listener, advertised) })
		if isServed && IsRemoteEtcdURL(advertised) {
			return strings.TrimSuffix(advertised, "/")
		}
	}
	return ""
}

// IsRemoteEtcdURL reports whether API servers on other nodes can safely use a client URL. It requires TLS, because only the
// CA keeps an API server from writing to a member of another cluster.
func IsRemoteEtcdURL(clientURL string) bool {
	address, isIP := urlAddress(clientURL)
	isSpecific := urlHost(clientURL) != "" && (!isIP || !address.IsUnspecified())
	return strings.HasPrefix(clientURL, "https://") && IsResolved(clientURL) && isSpecific && !IsLoopbackURL(clientURL)
}

// canServe reports whether an entry of --listen-client-urls can accept the connections to an advertised URL.
func canServe(listener, advertised string) bool {
	if !strings.HasPrefix(listener, "https://") || urlPort(listener) != urlPort(advertised) || IsLoopbackURL(listener) {
		return false
	}
	bound, _ := urlAddress(listener)
	wanted, isIP := urlAddress(advertised)
	return !isIP || bound.IsUnspecified() || bound == wanted
}

// IsLoopbackURL reports whether a URL names a loopback address or localhost.
func IsLoopbackURL(endpoint string) bool {
	address, _ := urlAddress(endpoint)
	return address.IsLoopback() || strings.EqualFold(urlHost(endpoint), "localhost")
}

func urlHost(endpoint string) string {
	parsed, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return parsed.Hostname()
}

// urlAddress returns the IP address in a URL, or false if its host is a name.
func urlAddress(endpoint string) (netip.Addr, bool) {
	address, err := netip.ParseAddr(urlHost(endpoint))
	return address, err == nil
}

// urlPort returns the port of a URL, whose host may be an unresolved variable.
func urlPort(endpoint string) string {
	return strings.TrimSuffix(endpoint[strings.LastIndexByte(endpoint, ':')+1:], "/")
}
