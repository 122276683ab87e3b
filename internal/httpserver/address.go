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

// ParseAddress parses a listen address. A port without a host, such as "9435" or ":9435", means 127.0.0.1, and port 0
// means any free port. Host names other than localhost are rejected because their resolution is controlled externally.
// Error messages are phrased to follow `is "<value>", ` and use examplePort in examples.
func ParseAddress(listen string, examplePort int) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(listen)
	isBarePort := listen != "" && strings.Trim(listen, "0123456789") == ""
	if err != nil && isBarePort {
		host = ""
		port = listen
		err = nil
	}
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("must be an address and a port, such as 127.0.0.1:%[1]d or [::1]:%[1]d", examplePort)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("but port %q is not a number between 0 and 65535", port)
	}
	if host == "" || host == "localhost" {
		host = "127.0.0.1"
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("but %q is not an IP address; use an address such as 127.0.0.1", host)
	}
	return netip.AddrPortFrom(addr, uint16(number)), nil
}

// ParseLoopbackAddress is like ParseAddress but accepts only loopback addresses. It is meant for servers without
// authentication. The alternative is appended to the error to suggest another means of access, with PORT replaced by
// the port.
func ParseLoopbackAddress(listen string, examplePort int, alternative string) (netip.AddrPort, error) {
	addr, err := ParseAddress(listen, examplePort)
	if err == nil && !addr.Addr().IsLoopback() {
		message := "which other machines can reach without authentication: listen on 127.0.0.1:PORT, " + alternative
		err = errors.New(strings.ReplaceAll(message, "PORT", fmt.Sprint(addr.Port())))
	}
	return addr, err
}

// Listen opens a TCP listener for the agent. It adds a hint to permission errors, because the systemd unit forbids
// ports below 1024 (packaging/perch.service).
func Listen(addr netip.AddrPort) (net.Listener, error) {
	socket, err := net.Listen("tcp", addr.String())
	if errors.Is(err, fs.ErrPermission) && addr.Port() < 1024 {
		return nil, fmt.Errorf("%w: ports below 1024 are privileged; to allow them for the perch service, run systemctl edit perch, add "+
			"CapabilityBoundingSet=CAP_NET_BIND_SERVICE under [Service], and run systemctl restart perch", err)
	}
	return socket, err
}
