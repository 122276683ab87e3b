package controlplane

import (
	"maps"
	"slices"
	"strings"
)

// EtcdOverrides returns the endpoints of an API server's --etcd-servers-overrides by resource. An entry has the form
// "group/resource#URL;URL", and the flag may be repeated (k8s.io/apiserver/pkg/server/options/etcd.go).
func (s Settings) EtcdOverrides() map[string][]string {
	overrides := map[string][]string{}
	for entry := range strings.SplitSeq(strings.Join(s.Values("etcd-servers-overrides"), ","), ",") {
		if resource, urls, isValid := strings.Cut(entry, "#"); isValid {
			overrides[resource] = strings.Split(urls, ";")
		}
	}
	return overrides
}

// IsSecondEtcd reports whether a member fits an override of an API server better than its --etcd-servers.
func IsSecondEtcd(member, server Component) bool {
	for _, endpoints := range server.EtcdOverrides() {
		if rateEndpoints(member, endpoints) > rateEndpoints(member, server.EtcdServers()) {
			return true
		}
	}
	return false
}

// rateEndpoints returns 2 if one of the endpoints leads to a member, 1 if one only has its port, and otherwise 0.
func rateEndpoints(member Component, endpoints []string) (rating int) {
	for _, own := range slices.Concat(member.List("listen-client-urls"), member.List("advertise-client-urls")) {
		for _, endpoint := range endpoints {
			target, _ := ParseEndpoint(endpoint)
			switch listener, _ := ParseEndpoint(own); {
			case urlPort(endpoint) != urlPort(own):
			case target == listener, target.IsLoopback() && listener.MayAccept(target):
				return 2
			default:
				rating = 1
			}
		}
	}
	return rating
}

// IsOnlyMember reports whether all endpoints in an API server's --etcd-servers, or in one of its overrides, lead to one member.
// Its /livez covers each of these lists (k8s.io/apiserver/pkg/server/options/etcd.go, addEtcdHealthEndpoint).
func IsOnlyMember(member, server Component) bool {
	leadsElsewhere := func(endpoint string) bool { return rateEndpoints(member, []string{endpoint}) < 2 }
	lists := append(slices.Collect(maps.Values(server.EtcdOverrides())), server.EtcdServers())
	return slices.ContainsFunc(lists, func(endpoints []string) bool {
		return len(endpoints) > 0 && !slices.ContainsFunc(endpoints, leadsElsewhere)
	})
}
