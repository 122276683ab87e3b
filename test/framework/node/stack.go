package node

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// These are the versions on a node with Options.OldestStack. As on other nodes, the images of both Kubernetes versions
// contain the same binaries.
const (
	OldestKubelet          = "1.31"
	OldestKubernetes       = "v1.31.4"
	FormerOldestKubernetes = "v1.31.3"
	Etcd35                 = "registry.k8s.io/etcd:3.5.37-0"
)

// stack is a set of component versions that run together on a node.
type stack struct {
	// kubernetesDir and containerdDir are directories in the cache that components/build.sh fills.
	kubernetesDir string
	containerdDir string
	// containerdConfig is the template of containerd's configuration file.
	containerdConfig string
	// kubernetesVersion and etcdImage are used in the manifests that kubeadm generates.
	kubernetesVersion string
	etcdImage         string
}

func (n *Node) stack() stack {
	if n.options.OldestStack {
		return stack{
			kubernetesDir:     "kubernetes-" + OldestKubelet,
			containerdDir:     "containerd-1.7",
			containerdConfig:  containerd17Config,
			kubernetesVersion: OldestKubernetes,
			etcdImage:         Etcd35,
		}
	}
	return stack{
		kubernetesDir:     "kubernetes",
		containerdDir:     "containerd",
		containerdConfig:  containerdConfig,
		kubernetesVersion: KubernetesVersion,
		etcdImage:         Etcd37,
	}
}

// kubernetesBinary returns the path of kubeadm or a control plane component in the node's stack.
func (n *Node) kubernetesBinary(name string) string {
	return filepath.Join(string(n.programs), n.stack().kubernetesDir, name)
}

// containerdBinary returns the path of containerd or ctr in the node's stack.
func (n *Node) containerdBinary(name string) string {
	return filepath.Join(string(n.programs), n.stack().containerdDir, name)
}

// KubeadmVersion returns the Kubernetes version in the node's kubeadm configuration.
func (n *Node) KubeadmVersion() string { return n.stack().kubernetesVersion }

// KubeadmEtcdTag returns the etcd image tag in the node's kubeadm configuration.
func (n *Node) KubeadmEtcdTag() string {
	_, tag, _ := strings.Cut(n.stack().etcdImage, ":")
	return tag
}

// oldestStackImages returns the control plane images of the oldest stack. The environment variable gives each version
// its own image ID, as released images have.
func (n *Node) oldestStackImages() []Image {
	images := []Image{{Name: Etcd35, Program: n.programs.etcd("3.5"), As: "etcd", Tool: n.programs.etcdTool("3.5", "etcdctl")}}
	for _, name := range controlPlaneComponents {
		for _, version := range []string{OldestKubernetes, FormerOldestKubernetes} {
			images = append(images, Image{
				Name:    "registry.k8s.io/" + name + ":" + version,
				Program: n.kubernetesBinary(name),
				As:      name,
				Env:     []string{"VERSION=" + version},
			})
		}
	}
	return images
}

// buildOldestStack downloads and builds the components of the oldest stack, unless they are cached.
func buildOldestStack(ctx context.Context) error {
	module, err := ModuleRoot(ctx)
	if err != nil {
		return err
	}
	script := exec.CommandContext(ctx, filepath.Join(module, "framework", "components", "build.sh"), "stack-"+OldestKubelet)
	script.Stderr = os.Stderr
	if err := script.Run(); err != nil {
		return fmt.Errorf("build the oldest stack: %w", err)
	}
	return nil
}
