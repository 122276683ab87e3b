package controlplane

import (
	"net"
	"strings"
	"time"
)

// NodeIP is the placeholder for the node's address in settings that take it from status.hostIP or status.podIP. The two
// are equal with spec.hostNetwork.
const NodeIP = "$(status.hostIP)"

// ResolveHost replaces a host that contains NodeIP with the node's address. The kubelet selects that address based on
// its flags, the node name and the cloud provider, so ResolveHost instead picks the address that accepts connections on
// port.
func ResolveHost(host, port string) string {
	if !strings.Contains(host, NodeIP) {
		return host
	}
	first := host
	for _, ip := range interfaceAddresses() {
		conn, err := net.DialTimeout("tcp", net.JoinHostPort(ip, port), time.Second)
		if err == nil {
			_ = conn.Close()
			return ip
		}
		if first == host {
			first = ip
		}
	}
	return first
}

// interfaceAddresses returns the addresses of the network interfaces that are up. This excludes the interface to which
// kube-proxy assigns all Service addresses, which is down.
func interfaceAddresses() (found []string) {
	interfaces, _ := net.Interfaces()
	for _, iface := range interfaces {
		if iface.Flags&net.FlagUp == 0 || iface.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, _ := iface.Addrs()
		for _, address := range addrs {
			if ip, ok := address.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
				found = append(found, ip.IP.String())
			}
		}
	}
	return found
}
