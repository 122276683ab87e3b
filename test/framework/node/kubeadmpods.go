package node

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

//go:embed kubeadmpods.yaml
var kubeadmPodsConfig string

// KubeadmManifests has kubeadm write the manifests of a control plane for this node, and returns them by file name. They are kubeadm's own: certificates, etcd's
// data, its address and its image are what its configuration can say. Ports and the folder of the kubeconfigs are kubeadm's; see fleet.Fit.
func (n *Node) KubeadmManifests(ctx context.Context) (map[string][]byte, error) {
	root, err := os.MkdirTemp(n.Dir, "kubeadm-root-") // kubeadm writes to /etc/kubernetes, so it gets a root of its own
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(root)
	if err := n.writeTemplate(filepath.Join(root, "kubeadm.yaml"), kubeadmPodsConfig); err != nil {
		return nil, err
	}
	for _, phase := range [][]string{{"etcd", "local"}, {"control-plane", "all"}} {
		args := append([]string{"init", "phase"}, phase...)
		args = append(args, "--config=/kubeadm.yaml", "--rootfs="+root)
		if out, err := exec.CommandContext(ctx, n.kubernetesBinary("kubeadm"), args...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("kubeadm %v: %w\n%s", args[:4], err, out)
		}
	}
	folder := filepath.Join(root, "etc", "kubernetes", "manifests")
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	manifests := map[string][]byte{}
	for _, entry := range entries {
		if manifests[entry.Name()], err = os.ReadFile(filepath.Join(folder, entry.Name())); err != nil {
			return nil, err
		}
	}
	return manifests, nil
}
