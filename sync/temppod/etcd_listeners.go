package temppod

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// This file moves the listeners of a temporary etcd to loopback.

// collision describes two listeners of a real member that need the same socket.
type collision struct {
	first, second controlplane.Listener
	// address is where both listen in the temporary Pod.
	address string
}

func (c collision) String() string {
	return fmt.Sprintf("it cannot both listen on %s of its --%s and on %s of its --%s", c.first, c.first.Flag, c.second, c.second.Flag)
}

// placeOnLoopback returns the flags that give each listener of a member a loopback address, all with one port. They keep their
// schemes, so that etcd loads the same certificates. They also keep their faults, so that etcd judges those: listeners that
// collide get the same address, a host name stays, and so does the lack of a URL to advertise.
func (pod *Pod) placeOnLoopback(member controlplane.Component, listeners []controlplane.Listener, port int) (flags []string) {
	host := netip.AddrFrom4([4]byte{127, 0, 0, 0})
	newAddress := func() string {
		host = host.Next()
		return controlplane.Endpoint{Host: host.String(), Port: port}.String()
	}
	urls := map[string][]string{}
	listen := func(flag, address string, hasTLS bool) {
		scheme := "http://"
		if hasTLS {
			scheme = "https://"
		}
		urls[flag] = append(urls[flag], scheme+address)
	}
	listen(controlplane.EtcdMetricsURLs, newAddress(), false)
	pod.etcdHealthURL = urls[controlplane.EtcdMetricsURLs][0] + "/health"

	// With SO_REUSEPORT, both sockets could be bound, and a probe would reach either of them.
	reusesPorts, _ := strconv.ParseBool(member.Get("socket-reuse-port")) // The default is false.
	for _, listener := range listeners {
		i := slices.IndexFunc(pod.Listeners, func(other Listener) bool { return needSameSocket(other.Endpoint, listener.Endpoint) })
		if i < 0 || reusesPorts {
			address := newAddress()
			if isRejectedName(listener.Host) {
				address = controlplane.Endpoint{Host: listener.Host, Port: port}.String()
			}
			listen(listener.Flag, address, listener.HasTLS)
			pod.Listeners = append(pod.Listeners, Listener{Listener: listener, Address: address})
			continue
		}
		first := pod.Listeners[i]
		spelling := first.Address
		if first.Host != listener.Host {
			spelling = respell(first.Address)
		}
		listen(listener.Flag, spelling, listener.HasTLS)
		pod.Listeners = append(pod.Listeners, Listener{Listener: listener, Address: first.Address})
		pod.collisions = append(pod.collisions, collision{first: first.Listener, second: listener, address: first.Address})
	}
	for _, flag := range []string{controlplane.EtcdClientURLs, controlplane.EtcdPeerURLs} {
		if len(urls[flag]) == 0 { // The real member has only Unix sockets.
			listen(flag, newAddress(), false)
		}
	}
	for _, flag := range []string{controlplane.EtcdClientURLs, controlplane.EtcdClientHTTPURLs, controlplane.EtcdMetricsURLs, controlplane.EtcdPeerURLs} {
		if len(urls[flag]) > 0 {
			flags = append(flags, "--"+flag+"="+strings.Join(urls[flag], ","))
		}
	}
	peerURL := urls[controlplane.EtcdPeerURLs][0]
	flags = append(flags, "--name="+Namespace)
	// etcd exits if only the listeners are set (go.etcd.io/etcd/server/v3/embed, ErrUnsetAdvertiseClientURLsFlag).
	if member.Get("advertise-client-urls") != "" || member.Get(controlplane.EtcdClientURLs) == "" {
		flags = append(flags, "--advertise-client-urls="+urls[controlplane.EtcdClientURLs][0])
	}
	return append(flags, "--initial-advertise-peer-urls="+peerURL, "--initial-cluster="+Namespace+"="+peerURL)
}

// isRejectedName reports whether a host is a name, for which etcd exits before it binds any socket
// (go.etcd.io/etcd/server/v3/embed, checkBindURLs).
func isRejectedName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != "localhost" && controlplane.IsResolved(host)
}

// needSameSocket reports whether two endpoints overlap on every node. Go binds either wildcard address for both IP families,
// and prefers the IPv4 address of a name (net/ipsock_posix.go, favoriteAddrFamily; net.Listen).
func needSameSocket(a, b controlplane.Endpoint) bool {
	isWildcard := func(e controlplane.Endpoint) bool {
		address, _ := netip.ParseAddr(e.Host) // A name yields the zero value.
		return address.IsUnspecified()
	}
	resolve := func(e controlplane.Endpoint) string {
		if e.Host == "localhost" {
			return "127.0.0.1"
		}
		return e.Host
	}
	hasSamePort := a.Port == b.Port && a.Port != 0 // The kernel chooses a free port for 0.
	return hasSamePort && (isWildcard(a) || isWildcard(b) || resolve(a) == resolve(b))
}

// respell returns an IPv4 address and port in their IPv6 notation. etcd serves client URLs from one socket only if they spell
// their address alike (go.etcd.io/etcd/server/v3/embed, configureClientListeners).
func respell(address string) string {
	host, port, _ := strings.Cut(address, ":")
	return "[::ffff:" + host + "]:" + port
}

// findCollision returns the listeners that explain the error with which a temporary etcd has exited, or nil.
func (pod *Pod) findCollision(text string) *collision {
	for _, c := range slices.Backward(pod.collisions) {
		if strings.Contains(text, c.address+": bind: address already in use") {
			return &c
		}
	}
	return nil
}
