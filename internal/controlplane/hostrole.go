package controlplane

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// IsEtcdHost reports whether the Pods of a node include etcd, but no API server.
func IsEtcdHost(pods []*corev1.Pod) bool {
	_, _, hasEtcd := FindAmong(pods, Etcd)
	_, _, hasAPIServer := FindAmong(pods, APIServer)
	return hasEtcd && !hasAPIServer
}

// Hosts holds the host names and addresses in the flags of a node that has either etcd or an API server.
type Hosts struct {
	// Own lists the hosts that etcd advertises to its clients, or the address to which the API server is bound.
	Own []string `json:"own,omitempty"`
	// Etcd lists the hosts in the API server's --etcd-servers.
	Etcd []string `json:"etcd,omitempty"`
}

// DescribeHosts returns the Hosts in the Pods of a node, or nil if it has both etcd and an API server, or neither.
func DescribeHosts(pods []*corev1.Pod) *Hosts {
	_, member, hasEtcd := FindAmong(pods, Etcd)
	_, server, hasAPIServer := FindAmong(pods, APIServer)
	if hasEtcd == hasAPIServer {
		return nil
	}
	if hasEtcd {
		return &Hosts{Own: listRemoteHosts(member.List("advertise-client-urls"))}
	}
	hosts := &Hosts{Etcd: listRemoteHosts(server.EtcdServers())}
	if address, err := netip.ParseAddr(server.Get("bind-address")); err == nil && address.IsGlobalUnicast() {
		hosts.Own = []string{address.String()}
	}
	return hosts
}

// listRemoteHosts returns the distinct hosts of the URLs that mean the same on every node.
func listRemoteHosts(urls []string) (hosts []string) {
	for _, text := range urls {
		endpoint, isValid := ParseEndpoint(text)
		isRemote := isValid && IsResolved(text) && !endpoint.IsLoopback()
		if host := urlHost(text); isRemote && host != "" && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
