package config

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"strings"

	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/perch-gitops/perch/internal/localnet"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// resolveHealthzURL returns the kubelet's healthz URL, or "" if the endpoint is disabled. The defaults come from
// pkg/kubelet/apis/config/v1beta1/defaults.go.
func resolveHealthzURL(file kubeletConfiguration, flags kubeletFlags) string {
	port := flags.values["healthz-port"]
	if port == "" && file.HealthzPort != nil {
		port = strconv.Itoa(int(*file.HealthzPort))
	}
	if port == "0" {
		return ""
	}
	host := cmp.Or(flags.values["healthz-bind-address"], file.HealthzBindAddress)
	return "http://" + net.JoinHostPort(toDialAddress(host), cmp.Or(port, "10248")) + "/healthz"
}

// setAPIDefaults sets the defaults for the kubelet API client. It does nothing if no client certificate is configured.
func setAPIDefaults(api *kubelet.APIConfig, file kubeletConfiguration, flags kubeletFlags) {
	if api.ClientCertificate == "" {
		return
	}
	// One file may contain both the certificate and the key, as kubelet-client-current.pem does.
	setDefault(&api.ClientKey, api.ClientCertificate)
	host := cmp.Or(flags.values["address"], file.Address)
	port := cmp.Or(flags.values["port"], strconv.Itoa(int(cmp.Or(file.Port, 10250))))
	setDefault(&api.URL, "https://"+net.JoinHostPort(toDialAddress(host), port))
}

// toDialAddress converts the bind address of a local server, which may be a wildcard, to an address to connect to.
func toDialAddress(address string) string {
	if ip := net.ParseIP(address); ip == nil || ip.IsUnspecified() {
		return "127.0.0.1"
	}
	return address
}

// resolveNodeIP returns the address that the kubelet assigns to host-network Pods (pkg/kubelet/nodestatus/setters.go,
// NodeAddress). It tries --node-ip, the node name if that is an IP address, the node's entry in /etc/hosts, and finally
// the interface with the default route. Unlike the kubelet, it does not query DNS before the last step, because the
// query would block while the network is down.
func resolveNodeIP(name string, flags kubeletFlags) string {
	first, _, _ := strings.Cut(flags.values["node-ip"], ",")
	flagIP := net.ParseIP(first)
	if flagIP != nil && !flagIP.IsUnspecified() {
		return first
	}
	if net.ParseIP(name) != nil {
		return name
	}
	preferIPv6 := flagIP != nil && flagIP.To4() == nil
	if ip := lookupHostsFile(name, preferIPv6); ip != nil {
		return ip.String()
	}
	ip, err := utilnet.ResolveBindAddress(flagIP)
	if err != nil {
		return ""
	}
	return ip.String()
}

// lookupHostsFile resolves a name from /etc/hosts without querying DNS. Like the kubelet, it accepts only global unicast
// addresses of this machine (pkg/kubelet/kubelet_node_status.go, validateNodeIP) and favors the preferred IP family.
func lookupHostsFile(name string, preferIPv6 bool) net.IP {
	resolver := net.Resolver{
		PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("DNS lookups are disabled")
		},
	}
	addresses, err := resolver.LookupIP(context.Background(), "ip", name)
	if err != nil {
		return nil
	}
	var fallback net.IP
	for _, ip := range addresses {
		if !ip.IsGlobalUnicast() || !localnet.IsLocalIP(ip) {
			continue
		}
		if isIPv6 := ip.To4() == nil; isIPv6 == preferIPv6 {
			return ip
		}
		if fallback == nil {
			fallback = ip
		}
	}
	return fallback
}
