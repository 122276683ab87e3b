package httpserver

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Address parses where a server listens. A port alone, "9435" or ":9435", means 127.0.0.1, and port 0 any free one. Names other than
// localhost are refused: somebody else decides what they resolve to. The error continues after the given value ("is "X", …") and names the
// usual port.
func Address(listen string, usual int) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil && listen != "" && strings.Trim(listen, "0123456789") == "" {
		host, port, err = "", listen, nil
	}
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("must be an address and a port, like 127.0.0.1:%[1]d or [::1]:%[1]d", usual)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("but port %q is none: it must be a number up to 65535", port)
	}
	if host == "" || host == "localhost" {
		host = "127.0.0.1"
	}
	at, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("but %q is no IP address: write out the one to listen at, like 127.0.0.1", host)
	}
	return netip.AddrPortFrom(at, uint16(number)), nil
}

// Loopback is an Address that no other machine reaches, for servers without authentication. The error names another way in, with PORT for
// its port.
func Loopback(listen string, usual int, otherwise string) (netip.AddrPort, error) {
	at, err := Address(listen, usual)
	if err == nil && !at.Addr().IsLoopback() {
		why := "which other machines can reach, without authentication: listen at 127.0.0.1:PORT, " + otherwise
		err = errors.New(strings.ReplaceAll(why, "PORT", fmt.Sprint(at.Port())))
	}
	return at, err
}

// Listen opens an address for the agent. Its systemd unit forbids ports below 1024 (packaging/perch.service).
func Listen(at netip.AddrPort) (net.Listener, error) {
	socket, err := net.Listen("tcp", at.String())
	if errors.Is(err, fs.ErrPermission) && at.Port() < 1024 {
		return nil, fmt.Errorf("%w: ports below 1024 are not for everybody; for perch's service: systemctl edit perch, write [Service] and below it "+
			"CapabilityBoundingSet=CAP_NET_BIND_SERVICE, then systemctl restart perch", err)
	}
	return socket, err
}
