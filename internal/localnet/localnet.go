// Package localnet answers questions about the network interfaces of this machine.
package localnet

import (
	"net"
	"slices"
)

// IsLocalIP reports whether an IP address belongs to this machine, so that traffic to it never reaches the network.
func IsLocalIP(ip net.IP) bool {
	if ip.IsLoopback() {
		return true
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil || ip == nil {
		return false
	}
	return slices.ContainsFunc(addresses, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
