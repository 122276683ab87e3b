package guard

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// checkListenAddresses objects to a component that would exit, because the host lacks a new address in its flags.
func checkListenAddresses(ctx context.Context, c Change, host Host) (objections []Objection) {
	for _, m := range c.listIncomingPods() {
		if !m.Pod.Spec.HostNetwork || c.mayProvideAddress(m) {
			continue
		}
		for _, component := range controlplane.Detect(m.Pod) {
			missing := slices.DeleteFunc(c.listNewListenAddresses(component), func(ip string) bool { return !host.LacksAddress(ctx, ip) })
			if len(missing) == 0 || !c.sharesNetwork(ctx, host) {
				continue
			}
			reason := fmt.Sprintf("Pod %s would exit, because it listens on %s, which this node does not have; "+
				"use an address of this node in the node's own overlay, or listen on 0.0.0.0", m, strings.Join(missing, " and "))
			objections = append(objections, ListenAddress.Object(reason, component.Name))
		}
	}
	return objections
}

// listNewListenAddresses returns the addresses on which neither the installed nor the confirmed version of a component listens.
func (c Change) listNewListenAddresses(next controlplane.Component) []string {
	addresses := listListenAddresses(next)
	for _, m := range slices.Concat(c.Before, c.Confirmed) {
		if old, isFound := controlplane.Find(m.Pod, next.Name); isFound && m.Pod.Spec.HostNetwork {
			addresses = slices.DeleteFunc(addresses, func(ip string) bool { return slices.Contains(listListenAddresses(old), ip) })
		}
	}
	return addresses
}

func listListenAddresses(component controlplane.Component) (addresses []string) {
	listeners, _ := component.Listeners() // Unknown listeners have no addresses.
	for _, listener := range listeners {
		if isSpecificIP(listener.Host) && !slices.Contains(addresses, listener.Host) {
			addresses = append(addresses, listener.Host)
		}
	}
	return addresses
}

func isSpecificIP(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && !address.IsUnspecified()
}

// sharesNetwork reports whether the agent has the addresses at which the kubelet probes the installed components. If not, the agent
// sees another network than they do, or the node has been given another address, and the commit may be the repair.
func (c Change) sharesNetwork(ctx context.Context, host Host) bool {
	for _, m := range c.Before {
		for _, component := range controlplane.Detect(m.Pod) {
			for _, probe := range controlplane.ListNetworkProbes(component.Container) {
				if isSpecificIP(probe.Target.Host) && host.LacksAddress(ctx, probe.Target.Host) {
					return false
				}
			}
		}
	}
	return true
}

// mayProvideAddress reports whether a sidecar or an init container of a Pod, or an incoming Pod, may add an address, a route or a
// listener to the host, as keepalived or a proxy does.
func (c Change) mayProvideAddress(user render.Manifest) bool {
	return slices.ContainsFunc(append(c.listIncomingPods(), user), func(m render.Manifest) bool {
		spec := m.Pod.Spec
		reachesHost := spec.HostNetwork || spec.HostPID || slices.ContainsFunc(controlplane.LongRunningContainers(spec), hasHostPort)
		return reachesHost && hasOtherPrograms(m)
	})
}

func hasHostPort(container corev1.Container) bool {
	return slices.ContainsFunc(container.Ports, func(port corev1.ContainerPort) bool { return port.HostPort != 0 })
}

// checkEtcdServers objects to a changed --etcd-servers of which no server accepts a connection, while a current one does.
func checkEtcdServers(ctx context.Context, c Change, host Host, wasDelayed bool) []Objection {
	m, server, _ := findAPIServer(c.listIncomingPods())
	_, current, _ := findAPIServer(c.Before)
	_, confirmed, _ := findAPIServer(c.Confirmed)
	urls := server.EtcdServers()
	isNew := len(urls) > 0 && !hasSameElements(urls, current.EtcdServers()) && !hasSameElements(urls, confirmed.EtcdServers())
	if !isNew || !c.connectsLikeAgent(m, server) || c.mayProvideAddress(m) {
		return nil
	}
	if slices.ContainsFunc(urls, func(url string) bool { return c.mayReachEtcd(ctx, host, m, url) }) {
		return nil
	}
	// A commit that is waiting must not slip through while the current etcd restarts.
	if !wasDelayed && !canReachEtcd(ctx, host, current) {
		return nil
	}
	objection := EtcdServersConnection.Object(fmt.Sprintf("this node cannot connect to %s, so the API server would fail; correct the flag, or make etcd reachable there",
		strings.Join(urls, " or ")))
	objection.CoveredBy = LocalEtcdServers.Override(strings.Join(urls, ","))
	return []Objection{objection}
}

// findAPIServer returns the first API server of a set.
func findAPIServer(set render.Manifests) (render.Manifest, controlplane.Component, bool) {
	for _, m := range set {
		if server, isFound := controlplane.Find(m.Pod, apiServer); isFound {
			return m, server, true
		}
	}
	return render.Manifest{}, controlplane.Component{}, false
}

func hasSameElements(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// canReachEtcd reports whether one of the --etcd-servers of an API server accepts a connection.
func canReachEtcd(ctx context.Context, host Host, server controlplane.Component) bool {
	return slices.ContainsFunc(server.EtcdServers(), func(url string) bool {
		endpoint, isValid := controlplane.ParseEndpoint(url)
		return isValid && host.Connect(ctx, endpoint) == ConnectionAccepted
	})
}

// mayReachEtcd reports whether the API server in a Pod may find a server at a URL after the change.
func (c Change) mayReachEtcd(ctx context.Context, host Host, m render.Manifest, url string) bool {
	endpoint, isValid := controlplane.ParseEndpoint(url)
	mayResolveOtherwise := !isSpecificIP(endpoint.Host) && (len(m.Pod.Spec.HostAliases) > 0 || m.Pod.Spec.DNSConfig != nil)
	if !isValid || mayResolveOtherwise {
		return true
	}
	listeners, isKnown := listEtcdListeners(c.After, controlplane.EtcdClientURLs)
	mayBeOwn := !isKnown || slices.ContainsFunc(listeners, func(l controlplane.Listener) bool { return l.MayAccept(endpoint) })
	// A member that listens on all addresses still does not serve those of another host.
	return (mayBeOwn && !host.LacksAddress(ctx, endpoint.Host)) || host.Connect(ctx, endpoint) != ConnectionFailed
}

// connectsLikeAgent reports whether an API server is known to connect directly, and from the host's network, to its --etcd-servers.
func (c Change) connectsLikeAgent(m render.Manifest, server controlplane.Component) bool {
	if !m.Pod.Spec.HostNetwork || server.IncompleteReason != "" {
		return false
	}
	file := server.Get("egress-selector-config-file")
	if file == "" {
		return true
	}
	// The format is that of EgressSelectorConfiguration in k8s.io/apiserver/pkg/apis/apiserver, whose names ignore case.
	type selection struct {
		Name string `json:"name"`
	}
	var config struct {
		EgressSelections []selection `json:"egressSelections"`
	}
	data, err := c.ReadFile(m, server.Container, file)
	if err != nil || strictyaml.UnmarshalLenient(data, &config) != nil {
		return false
	}
	return !slices.ContainsFunc(config.EgressSelections, func(s selection) bool { return strings.EqualFold(s.Name, etcd) })
}
