package node

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

//go:embed host_systemctl.sh
var hostSystemctl []byte

// Host is a machine on which containerd runs, and the packages of kubeadm, etcd and perch are installed. Unlike a Node, it has its own
// host name and system directories, and no configuration, so that a test can set it up with the commands of a manual.
type Host struct {
	Name, IP string

	node *Node
}

// installScript gives a host an empty disk with the units of its packages. /var/lib is shared, because the kubelet would otherwise
// mount its directory on itself, which the keeper could not remove.
const installScript = `disk=$1/disk
if [ -d "$disk" ]; then umount -l /etc /var/lib /usr/local/bin; fi
rm -rf "$disk" /run/*.pid /run/perch
mkdir -p "$disk/var-lib" /run/containerd
cp -a /etc "$disk/etc"
cd "$disk/etc"
rm -rf kubernetes perch resolv.conf machine-id systemd/system
mkdir -p kubernetes/manifests perch systemd/system
: > resolv.conf
tr -d - < /proc/sys/kernel/random/uuid > machine-id
echo 'ExecStart=perch run --config /etc/perch/perch.yaml' > systemd/system/perch.service
cat > systemd/system/kubelet.service <<'END'
EnvironmentFile=/var/lib/kubelet/kubeadm-flags.env
ExecStart=kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS
END
mount --bind "$disk/etc" /etc
mount --bind --make-private "$disk/var-lib" /var/lib
mount --make-shared /var/lib
mount --bind "$1/bin" /usr/local/bin
mkdir /var/lib/home
ln -sf "$1/containerd.sock" /run/containerd/containerd.sock
hostname "$2"
ip route replace default via "$3"`

// NewHost runs a host until Stop, or until this process ends. The options must have a Member. Its default route leads nowhere.
func NewHost(ctx context.Context, o Options, perch string) (*Host, error) {
	if err := checkMachine(); err != nil {
		return nil, err
	}
	programs, err := buildPrograms(ctx)
	if err != nil {
		return nil, err
	}
	if err := buildOptionalComponents(ctx, o); err != nil {
		return nil, err
	}
	n, err := layOut(o, programs)
	if err != nil {
		return nil, err
	}
	h := &Host{Name: n.Name, IP: n.IP, node: n}
	if err := h.start(ctx, perch); err != nil {
		return nil, fmt.Errorf("start host %s: %w", h.Name, errors.Join(err, h.Stop()))
	}
	return h, nil
}

func (h *Host) start(ctx context.Context, perch string) (err error) {
	n := h.node
	if n.keeper, err = startKeeper(n.programs, n.Dir, syscall.CLONE_NEWNET|syscall.CLONE_NEWUTS); err != nil {
		return err
	}
	bin, err := n.InstallPerch(perch)
	if err != nil {
		return err
	}
	errs := []error{n.joinCluster(ctx), n.writeFiles(), os.WriteFile(filepath.Join(bin, "systemctl"), hostSystemctl, 0o600)} // The file stays executable.
	if n.hasPodNetwork() {
		errs = append(errs, n.setUpPodNetwork(ctx))
	}
	for _, program := range []string{n.programs.kubeadm(), n.programs.kubelet(n.options.Kubelet), n.programs.etcd("3.6"), n.programs.etcdTool("3.6", "etcdutl"), n.programs.ctr()} {
		errs = append(errs, os.Symlink(program, filepath.Join(bin, filepath.Base(program))))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return h.install(ctx)
}

func (h *Host) install(ctx context.Context) error {
	const unusedAddress = 254
	n := h.node
	if _, err := n.Do(ctx, "sh", "-ec", installScript, "sh", n.Dir, n.Name, n.Member().Switch.Address(unusedAddress)); err != nil {
		return err
	}
	return n.startContainerdWithImages(ctx)
}

// Wipe cuts the power, and replaces the host by a new one with the same name and address.
func (h *Host) Wipe(ctx context.Context) error {
	if err := h.node.PowerOff(ctx); err != nil {
		return err
	}
	return h.install(ctx)
}

// ImportImages adds images to the host's runtime.
func (h *Host) ImportImages(ctx context.Context, images ...Image) error {
	return h.node.ImportImages(ctx, images...)
}

// Namespace returns the link in /proc/PID/ns/net of the host's processes.
func (h *Host) Namespace() (string, error) { return h.node.Namespace() }

// Stop ends everything that the host runs, and removes its files.
func (h *Host) Stop() error { return h.node.Stop() }

// Shell runs commands as root in that user's home directory, and returns their output.
func (h *Host) Shell(ctx context.Context, commands string) (string, error) {
	const home = "/var/lib/home"
	return h.node.Do(ctx, "env", "-i", "-C", home, "HOME="+home, "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "bash", "-euo", "pipefail", "-c", commands)
}

// Path returns where this process, or another host, finds a path below the host's /etc or /var/lib.
func (h *Host) Path(path string) string {
	return filepath.Join(h.node.Dir, "disk", strings.Replace(path, "/var/lib", "/var-lib", 1))
}

// MemoryPath returns where this process finds a path below the host's /run or /var/log, which are not on its disk.
func (h *Host) MemoryPath(path string) string {
	return filepath.Join("/proc", h.node.keeper.pid(), "root", path)
}

// SharedKubeletSettings returns the fields of a kubelet configuration that let it run on a machine that it does not own.
func SharedKubeletSettings() string {
	settings := kubeletConfig[max(0, strings.Index(kubeletConfig, "failCgroupV1")):]
	return strings.Replace(settings, "Allocatable: []", "Allocatable: [none]", 1) // kubeadm drops an empty list.
}
