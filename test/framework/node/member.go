package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// Membership is what makes a node one of a cluster.
type Membership struct {
	// Switch is what the node is wired to. It gets a network namespace of its own, in which all its ports are the usual ones.
	Switch *Switch
	// IP is the node's, of the Switch's subnet.
	IP string
	// Authorities is the folder of what MakeAuthorities has made for all.
	Authorities string
	// Endpoint is where all API servers are found, host:port: what kubeadm calls controlPlaneEndpoint.
	Endpoint string
	// EtcdMembers are all, as etcd's --initial-cluster has them.
	EtcdMembers string
	// Grace is after what silence of its kubelet a node is not ready any more.
	Grace time.Duration
	// PodSubnet, if not empty, gives the node a Pod network with these addresses. The node then also has the Addons.
	PodSubnet string
}

// noPlugins is a network configuration that names a plugin which there is not, and which no Pod on the host's network needs.
// Without any, a kubelet says that its node is not ready.
const noPlugins = `{"cniVersion": "1.0.0", "name": "none", "plugins": [{"type": "none"}]}
`

// Member says of which cluster the node is one; nil if of none.
func (n *Node) Member() *Membership { return n.options.Member }

func (n *Node) namespaces() uintptr {
	if n.Member() == nil {
		return 0
	}
	return syscall.CLONE_NEWNET
}

func (o Options) ip() (string, error) {
	if o.Member != nil {
		return o.Member.IP, nil
	}
	return machineIP()
}

// joinCluster wires the node to its switch.
func (n *Node) joinCluster(ctx context.Context) (err error) {
	if n.Member() == nil {
		return nil
	}
	if err := n.Member().Switch.plug(n.Name, n.keeper, n.IP); err != nil {
		return err
	}
	n.network, err = joinNetwork(n.keeper.namespace("net"))
	return err
}

// authorities are those that members of a cluster share, as kubeadm's documentation has one copy them.
var authorities = []string{
	"ca.crt", "ca.key", "sa.key", "sa.pub", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key",
}

// MakeAuthorities has kubeadm make them in a folder.
func MakeAuthorities(ctx context.Context, dir string) error {
	programs, err := buildPrograms(ctx)
	if err != nil {
		return err
	}
	config := filepath.Join(dir, "kubeadm.yaml")
	text := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: " + KubernetesVersion +
		"\ncertificatesDir: " + dir + "\nencryptionAlgorithm: ECDSA-P256\n"
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	for _, phase := range []string{"ca", "sa", "front-proxy-ca", "etcd-ca"} {
		if err := say(ctx, programs.kubeadm(), "init", "phase", "certs", phase, "--config="+config); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) copyAuthorities() error {
	if n.Member() == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Join(n.PKI, "etcd"), 0o755); err != nil {
		return err
	}
	for _, name := range authorities {
		data, err := os.ReadFile(filepath.Join(n.Member().Authorities, name))
		if err != nil {
			return fmt.Errorf("copy the cluster's authorities: %w", err)
		}
		if err := os.WriteFile(filepath.Join(n.PKI, name), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Cut takes the node's link down, as when somebody pulls its cable. The node's own loopback and its sockets stay in reach of this process.
func (n *Node) Cut() error { return n.Member().Switch.link(n.Name, "down") }

// Mend takes the link up again.
func (n *Node) Mend() error { return n.Member().Switch.link(n.Name, "up") }

// Namespace is the node's network namespace, as the links in /proc/PID/ns name it.
func (n *Node) Namespace() (string, error) { return os.Readlink(n.keeper.namespace("net")) }
