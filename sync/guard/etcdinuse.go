package guard

import (
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// defaultEtcdClientURL is the default of --listen-client-urls (https://etcd.io/docs/v3.6/op-guide/configuration/).
const defaultEtcdClientURL = "http://localhost:2379"

// checkEtcdInUse objects to removing an etcd member that an API server on this node still uses. Removals come last in a
// change, and the API server may stay ready long enough to pass the health check.
func checkEtcdInUse(c Change) []Objection {
	var objections []Objection
	remaining := findInstances(c.After, etcd)
	for _, member := range findInstances(c.establishedPods(), etcd) {
		if hasInstance(remaining, member) {
			continue
		}
		for _, server := range findInstances(c.After, apiServer) {
			if !dependsOn(server, member, remaining) {
				continue
			}
			reason := fmt.Sprintf("this change would remove etcd while the API server on this node still uses it; keep Pod %s in the overlay's resources, "+
				"or point --etcd-servers at another etcd", member.name)
			objections = append(objections, EtcdInUse.Object(reason, member.nameAndRelease(), server.name))
		}
	}
	return objections
}

// dependsOn reports whether an API server uses an endpoint that only this etcd member serves. If the endpoints cannot
// be determined, it returns true unless another member remains on the node.
func dependsOn(server, member instance, remaining []instance) bool {
	endpoints := etcdEndpoints(server.settings)
	isUnreadable := server.settings.IncompleteReason != "" || slices.ContainsFunc(endpoints, func(endpoint string) bool {
		return !controlplane.IsResolved(strings.ReplaceAll(endpoint, controlplane.NodeIP, ""))
	})
	if isUnreadable && len(remaining) == 0 {
		return true
	}
	return slices.ContainsFunc(endpoints, func(endpoint string) bool {
		isStillServed := slices.ContainsFunc(remaining, func(other instance) bool { return servesEndpoint(other, endpoint) })
		return servesEndpoint(member, endpoint) && !isStillServed
	})
}

// etcdEndpoints returns the URLs of --etcd-servers and of --etcd-servers-overrides.
func etcdEndpoints(server controlplane.Settings) []string {
	endpoints := splitValues(server.Values("etcd-servers"))
	overrides := server.EtcdOverrides()
	for _, resource := range slices.Sorted(maps.Keys(overrides)) {
		endpoints = append(endpoints, overrides[resource]...)
	}
	return endpoints
}

// servesEndpoint reports whether a client on this node can reach the member at endpoint.
func servesEndpoint(member instance, endpoint string) bool {
	host, port := splitEndpoint(endpoint)
	urls := slices.Concat(member.settings.List("listen-client-urls"), member.settings.List("advertise-client-urls"))
	isUnreadable := member.settings.IncompleteReason != "" || member.settings.Get("config-file") != ""
	if isUnreadable && isLocalHost(host) {
		return true
	}
	if len(urls) == 0 {
		urls = []string{defaultEtcdClientURL}
	}
	return slices.ContainsFunc(urls, func(memberURL string) bool {
		memberHost, memberPort := splitEndpoint(memberURL)
		// A host with an unresolved variable may match any endpoint.
		isSameHost := isLocalHost(host) || strings.EqualFold(host, memberHost) || !controlplane.IsResolved(memberHost)
		return port == memberPort && isSameHost
	})
}

// splitEndpoint returns the host and port of an endpoint, which may lack a scheme or contain variables that url.Parse
// rejects. For a Unix socket, the port is the socket's path.
func splitEndpoint(endpoint string) (host, port string) {
	if parsed, err := url.Parse(endpoint); err == nil && strings.HasPrefix(parsed.Scheme, "unix") {
		return "localhost", parsed.Host + parsed.Path
	}
	if _, address, hasScheme := strings.Cut(endpoint, "://"); hasScheme {
		endpoint = address
	}
	host, port, err := net.SplitHostPort(strings.TrimSuffix(endpoint, "/"))
	if err != nil {
		return endpoint, ""
	}
	return host, port
}

func isLocalHost(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || host == controlplane.NodeIP || ip.IsLoopback() || ip.IsUnspecified()
}
