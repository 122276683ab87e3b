package node

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

var (
	//go:embed containerd.toml
	containerdConfig string
	//go:embed containerd-1.7.toml
	containerd17Config string
	//go:embed kubelet.yaml
	kubeletConfig string
	//go:embed kubeadm.yaml
	kubeadmConfig string
)

// layOut names everything a node has. It makes the folder and nothing else.
func layOut(o Options, p programs) (*Node, error) {
	ip, err := o.ip()
	if err != nil {
		return nil, err
	}
	if ip == "" && !o.Standalone {
		return nil, errors.New("no network interface with an address but loopback: kubeadm's certificates need one")
	}
	if o.Kubelet == "" {
		o.Kubelet = NewestKubelet
	}
	if o.OldestStack {
		o.Kubelet = OldestKubelet
	}
	if o.Member != nil {
		o.Ports = KubeadmPorts() // its loopback is its own
	}
	if err := o.Ports.fill(); err != nil {
		return nil, err
	}
	if o.Name == "" {
		o.Name = "perch-1"
	}
	dir, err := os.MkdirTemp("", trace.Pattern)
	if err != nil {
		return nil, err
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	manifests := at("manifests")
	if o.Kubeadm {
		manifests = at("kubernetes/manifests") // kubeadm renames files from beside it
	}
	return &Node{
		Name: o.Name, IP: ip, Ports: o.Ports, Standalone: o.Standalone,
		Dir: dir, ManifestDir: manifests, RootDir: at("kubelet"),
		KubeletConfig: at("config.yaml"), KubeadmFlags: at("kubeadm-flags.env"),
		CRIEndpoint:       "unix://" + at("containerd.sock"),
		HealthzURL:        fmt.Sprintf("http://127.0.0.1:%d/healthz", o.Ports.KubeletHealthz),
		KubeletLog:        at("kubelet.log"),
		ContainerdLog:     at("containerd.log"),
		KubeletURL:        fmt.Sprintf("https://127.0.0.1:%d", o.Ports.Kubelet),
		KubeletClientCert: at("kubernetes/pki/apiserver-kubelet-client.crt"),
		KubeletClientKey:  at("kubernetes/pki/apiserver-kubelet-client.key"),
		KubeletServerCert: at("kubelet/pki/kubelet.crt"),
		KubeconfigDir:     at("kubernetes"), Kubeconfig: at("kubernetes/super-admin.conf"), PKI: at("kubernetes/pki"),
		EtcdDataDir:  at("etcd"),
		APIServerURL: fmt.Sprintf("https://127.0.0.1:%d", o.Ports.APIServer),
		EtcdURL:      fmt.Sprintf("https://127.0.0.1:%d", o.Ports.EtcdClient),
		programs:     p, options: o,
	}, nil
}

// writeFiles writes the configuration of containerd, the kubelet and kubeadm.
func (n *Node) writeFiles() error {
	for _, dir := range []string{n.Dir, n.dropIns(), n.ManifestDir, n.RootDir, n.PKI, filepath.Join(n.Dir, "cni"), filepath.Join(n.Dir, "pods-logs")} {
		if err := os.MkdirAll(n.At(dir), 0o755); err != nil {
			return err
		}
	}
	files := map[string]string{
		n.KubeletConfig:                         kubeletConfig,
		filepath.Join(n.Dir, "containerd.toml"): n.stack().containerdConfig,
		filepath.Join(n.Dir, "kubeadm.yaml"):    kubeadmConfig,
		n.KubeadmFlags:                          "KUBELET_KUBEADM_ARGS=\"" + strings.Join(n.kubeletFlags(), " ") + "\"\n",
		filepath.Join(n.Dir, "resolv.conf"):     "",
	}
	if n.options.DropIn {
		files[filepath.Join(n.dropIns(), "50-pods.conf")] = dropIn
	}
	if n.hasPodNetwork() {
		files[filepath.Join(n.Dir, "cni", "pods.conflist")] = podNetworkConfig
	} else if n.Member() != nil || n.options.NetworkReady {
		files[filepath.Join(n.Dir, "cni", "none.conflist")] = noPlugins
	}
	for path, text := range files {
		if err := n.writeTemplate(path, text); err != nil {
			return err
		}
	}
	return nil
}

// dropIn says again that nothing is enforced: as the kubelet merges drop-ins, it forgets empty lists (cmd/kubelet/app/server.go, mergeKubeletConfigurations).
const dropIn = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: {{.ManifestDir}}
enforceNodeAllocatable: [none]
`

// dropIns is the kubelet's --config-dir, if it has one.
func (n *Node) dropIns() string { return filepath.Join(n.Dir, "config.d") }

// StaticPodPath is what the kubelet's configuration file says.
func (n *Node) StaticPodPath() string {
	if n.options.DropIn {
		return filepath.Join(n.Dir, "nobody-reads-this")
	}
	return n.ManifestDir
}

func (n *Node) writeTemplate(path, text string) error {
	parsed, err := template.New(filepath.Base(path)).Option("missingkey=error").Parse(text)
	if err != nil {
		return err
	}
	var out strings.Builder
	if err := parsed.Execute(&out, n); err != nil {
		return err
	}
	return os.WriteFile(n.At(path), []byte(out.String()), 0o644)
}

// FileCheckFrequency is how often the kubelet reads ManifestDir again, as a Go duration.
func (n *Node) FileCheckFrequency() string {
	if n.options.FileCheckFrequency == 0 {
		return "20s"
	}
	return n.options.FileCheckFrequency.String()
}

// At is where this process finds a path of the node's: the same, unless the node is a guest's.
func (n *Node) At(path string) string { return filepath.Join("/", n.root, path) }

// CRISocket is the socket of CRIEndpoint.
func (n *Node) CRISocket() string { return strings.TrimPrefix(n.CRIEndpoint, "unix://") }

// ContainerdState is containerd's folder for what is of use until the next boot.
func (n *Node) ContainerdState() string {
	if n.inGuest {
		return filepath.Dir(n.CRISocket())
	}
	return trace.StateDir(n.Dir)
}
