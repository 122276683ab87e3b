package fleetpage

import (
	"net"
	"net/netip"
	"strings"
)

// isLocalHost reports whether the Host header of a request is localhost or a loopback address. The check prevents DNS
// rebinding, in which another site resolves its own name to 127.0.0.1 in order to read the response. The port is
// ignored, because it can differ at the local end of an `ssh -L` tunnel.
func isLocalHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	addr, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"))
	return err == nil && addr.IsLoopback()
}
