package node

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// VolumesDir returns the state.volumes for the node's agent. Every rehearsal of a control plane writes to that directory, so
// agents must not share the machine's.
func (n *Node) VolumesDir() string {
	if n.options.Kubeadm { // The node has its own /etc.
		return "/etc/kubernetes/perch/volumes"
	}
	return filepath.Join(n.Dir, "volumes")
}

// MountVolumes makes a folder for the files of ConfigMaps, where a process of this machine can write them, and has Pods find it in /etc/kubernetes/perch/volumes.
func (n *Node) MountVolumes(ctx context.Context) (string, error) {
	const script = `set -e
mkdir -p "$1" "$2"
cp -a /etc/. "$1"
rm -rf "$1/kubernetes/perch" # a machine may have a perch of its own
mkdir -p "$1/kubernetes/perch"
ln -s "$2" "$1/kubernetes/perch/volumes"
mount --bind "$1" /etc`
	folder := filepath.Join(n.Dir, "volumes")
	_, err := n.Do(ctx, "sh", "-c", script, "sh", filepath.Join(n.Dir, "etc"), folder)
	return folder, err
}

// A Pod in a user namespace of its own cannot be on the host's network. So it gets one with nothing in it, by a plugin that only says so.
const (
	emptyNetwork = `{"cniVersion": "1.0.0", "name": "none", "plugins": [{"type": "empty"}]}
`
	emptyPlugin = `#!/bin/sh
case $CNI_COMMAND in
ADD) printf '{"cniVersion": "1.0.0", "interfaces": [{"name": "%s", "sandbox": "%s"}], "ips": [{"address": "192.0.2.20/32", "interface": 0}]}' "$CNI_IFNAME" "$CNI_NETNS" ;;
VERSION) echo '{"cniVersion": "1.0.0", "supportedVersions": ["1.0.0"]}' ;;
esac
`
)

// allowUserNamespaces has the node run Pods with hostUsers: false. That takes runc 1.2, which not every distribution has.
func (n *Node) allowUserNamespaces(ctx context.Context) error {
	module, err := ModuleRoot(ctx)
	if err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, filepath.Join(module, "framework", "components", "build.sh"), "runc").CombinedOutput(); err != nil {
		return fmt.Errorf("get a runc that knows user namespaces: %w\n%s", err, out)
	}
	if err := os.Chmod(n.Dir, 0o711); err != nil { // root of another namespace has to get to its containers, as it does on a real node
		return err
	}
	// The kernel lets such a namespace have a /proc only if it can see a whole one, and parts of the node's are not the machine's.
	whole := filepath.Join(n.Dir, "proc")
	if _, err := n.Do(ctx, "sh", "-c", `mkdir "$0" && mount -t proc proc "$0"`, whole); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(n.Dir, "cni", "empty"), []byte(emptyPlugin), 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(n.Dir, "cni", "empty.conflist"), []byte(emptyNetwork), 0o644)
}
