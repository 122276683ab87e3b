package config

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"strings"

	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// healthz returns the kubelet's healthz URL, or nothing if it has none. The defaults are those of
// pkg/kubelet/apis/config/v1beta1/defaults.go.
func healthz(file kubeletConfiguration, flags flags) string {
	port := flags.values["healthz-port"]
	if port == "" && file.HealthzPort != nil {
		port = strconv.Itoa(int(*file.HealthzPort))
	}
	if port == "0" {
		return ""
	}
	host := cmp.Or(flags.values["healthz-bind-address"], file.HealthzBindAddress)
	return "http://" + net.JoinHostPort(reachable(host), cmp.Or(port, "10248")) + "/healthz"
}

// setAPIDefaults completes the API's settings, if it is used at all.
func setAPIDefaults(api *kubelet.APIConfig, file kubeletConfiguration, flags flags) {
	if api.ClientCertificate == "" {
		return
	}
	setDefault(&api.ClientKey, api.ClientCertificate) // one file may hold both, as kubelet-client-current.pem does
	host := cmp.Or(flags.values["address"], file.Address)
	port := cmp.Or(flags.values["port"], strconv.Itoa(int(cmp.Or(file.Port, 10250))))
	setDefault(&api.URL, "https://"+net.JoinHostPort(reachable(host), port))
}

// reachable returns the address for connecting to a local server, which may listen on a wildcard.
func reachable(address string) string {
	if ip := net.ParseIP(address); ip == nil || ip.IsUnspecified() {
		return "127.0.0.1"
	}
	return address
}

// nodeIP is the address that the kubelet gives to Pods on the host's network (pkg/kubelet/nodestatus/setters.go, NodeAddress): its
// flag, else the node's name if that is an address, else the entry of that name in /etc/hosts, else the address of the interface
// with the default route. The kubelet asks DNS before the last. perch does not: it would block while the network is down.
func nodeIP(name string, flags flags) string {
	first, _, _ := strings.Cut(flags.values["node-ip"], ",")
	given := net.ParseIP(first)
	if given != nil && !given.IsUnspecified() {
		return first
	}
	if net.ParseIP(name) != nil {
		return name
	}
	ofIPv6 := given != nil && given.To4() == nil
	if ip := addressInHosts(name, ofIPv6); ip != nil {
		return ip.String()
	}
	ip, err := utilnet.ResolveBindAddress(given)
	if err != nil {
		return ""
	}
	return ip.String()
}

// addressInHosts looks a name up in /etc/hosts as the kubelet does, but never asks DNS. Only this machine's own addresses count that
// others can reach (pkg/kubelet/kubelet_node_status.go, validateNodeIP), those of the preferred family first.
func addressInHosts(name string, ofIPv6 bool) net.IP {
	files := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("DNS is not asked") }}
	found, err := files.LookupIP(context.Background(), "ip", name)
	if err != nil {
		return nil
	}
	var other net.IP
	for _, ip := range found {
		switch {
		case !ip.IsGlobalUnicast() || !kubelet.IsLocalIP(ip):
		case (ip.To4() == nil) == ofIPv6:
			return ip
		case other == nil:
			other = ip
		}
	}
	return other
}
