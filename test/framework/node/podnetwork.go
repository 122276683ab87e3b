package node

import (
	"context"
	"os"
	"path/filepath"
)

// These images are on every node with a Pod network. The first two have the names from the load balancer example, but
// contain Debian's programs.
const (
	HAProxyImage    = "docker.io/library/haproxy:3.0"
	KeepalivedImage = "docker.io/osixia/keepalived:2.0.20"
	KubeProxyImage  = "registry.k8s.io/kube-proxy:v1.34.3"
	CoreDNSImage    = "registry.k8s.io/coredns/coredns:v1.8.4"
	WorkloadImage   = "perch.test/workload:1"
)

// serviceSubnet is kubeadm's default.
const serviceSubnet = "10.96.0.0/12"

// podNetworkConfig routes all traffic of a Pod through its node. A bridge would need br_netfilter for Services.
const podNetworkConfig = `{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "ptp",
  "ipam": {"type": "host-local", "subnet": "{{.Member.PodSubnet}}", "routes": [{"dst": "0.0.0.0/0"}], "dataDir": "{{.Dir}}/ipam"}
}]}
`

func (n *Node) hasPodNetwork() bool { return n.Member() != nil && n.Member().PodSubnet != "" }

func (p programs) addon(name string) string { return filepath.Join(string(p), "addons", name) }

func (n *Node) addonImages() []Image {
	p := n.programs
	return []Image{
		// The arguments and the signal are those of the official image.
		{
			Name: HAProxyImage, Root: p.addon("haproxy"), StopSignal: "SIGUSR1",
			Entrypoint: []string{"haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"},
		},
		{
			Name: KeepalivedImage, Root: p.addon("keepalived"),
			Entrypoint: []string{"keepalived", "--dont-fork", "--log-console", "-f", "/usr/local/etc/keepalived/keepalived.conf"},
		},
		{Name: KubeProxyImage, Root: p.addon("kube-proxy"), Entrypoint: []string{"kube-proxy"}},
		{Name: CoreDNSImage, Root: p.addon("coredns"), Entrypoint: []string{"coredns"}},
		{Name: "registry.k8s.io/pause:3.10.2", Program: p.helper("pause"), As: "pause"}, // kubeadm 1.37 runs it in a Job before an upgrade.
		{Name: WorkloadImage, Program: p.helper("workload"), As: "workload"},
	}
}

// setUpPodNetwork installs the CNI plugins, and prepares the node's network namespace.
func (n *Node) setUpPodNetwork(ctx context.Context) error {
	for _, plugin := range []string{"ptp", "host-local"} {
		if err := os.Symlink(filepath.Join(n.programs.addon("cni"), plugin), filepath.Join(n.Dir, "cni", plugin)); err != nil {
			return err
		}
	}
	// The node has no default route, and a connection needs a route before kube-proxy's rules can redirect it.
	_, err := n.Do(ctx, "sh", "-ec", `echo 1 >/proc/sys/net/ipv4/ip_forward; ip route add "$1" dev eth0`, "sh", serviceSubnet)
	return err
}
