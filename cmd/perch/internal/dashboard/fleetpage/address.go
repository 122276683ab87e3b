package fleetpage

import (
	"net"
	"net/netip"
	"strings"
)

// isLocalHost reports whether a request's Host is a name of this machine. Otherwise a foreign page could resolve its own name to 127.0.0.1
// and read the response. The port is not checked: it is another at the near end of an `ssh -L`.
func isLocalHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	at, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"))
	return err == nil && at.IsLoopback()
}
