package checks

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// checkEtcdAddresses warns about each etcd member that would listen only on addresses of another machine. Clusters often
// use the same node names, so the fleet file of the wrong cluster may well select this node.
func checkEtcdAddresses(manifests render.Manifests) (problems []Result) {
	local, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	isLocal := func(address string) bool {
		return slices.ContainsFunc(local, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.String() == address
		})
	}
	for _, member := range filterByComponent(manifests, controlplane.Etcd) {
		if addresses := listEtcdAddresses(member); len(addresses) > 0 && !slices.ContainsFunc(addresses, isLocal) {
			problems = append(problems, warn(
				fmt.Sprintf("Pod %s would listen on %s, but this node has no such address, so the manifests may be those of another cluster", member, strings.Join(addresses, ", ")),
				"check the repository and source.path (`perch setup --path DIR`), and this node's variables in the fleet file"))
		}
	}
	return problems
}

// listEtcdAddresses returns the IP addresses on which a member listens, except for those that every machine has.
func listEtcdAddresses(member render.Manifest) (addresses []string) {
	etcd, _ := controlplane.Find(member.Pod, controlplane.Etcd)
	for _, text := range slices.Concat(etcd.List("listen-peer-urls"), etcd.List("listen-client-urls")) {
		parsed, err := url.Parse(text)
		if err != nil {
			continue
		}
		if ip := net.ParseIP(parsed.Hostname()); ip != nil && !ip.IsLoopback() && !ip.IsUnspecified() {
			addresses = append(addresses, ip.String())
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}
