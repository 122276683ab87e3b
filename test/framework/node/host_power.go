package node

import (
	"context"
	"errors"
	"fmt"
)

// bootScript removes what a real machine forgets without power, but the host's namespaces have kept: the mounts of Pods, the content
// of /run, a virtual address and kube-proxy's rules.
const bootScript = `awk '$5 ~ "^/(run|var/lib/kubelet)/" {print $5}' /proc/self/mountinfo | tac | xargs -r -n 1 umount -l
rm -rf /run/*
mkdir /run/containerd
ln -s "$1/containerd.sock" /run/containerd/containerd.sock
ip -o -4 addr show dev eth0 | awk '$4 ~ "/32$" {print $4}' | xargs -r -I ADDRESS ip addr del ADDRESS dev eth0
nft delete table ip kube-proxy 2> /dev/null || true`

// PowerOff pulls the cable, and ends all processes at once. Unlike a real power cut, it drops no unsynced data.
func (h *Host) PowerOff(ctx context.Context) error {
	return errors.Join(h.node.Cut(), h.node.PowerOff(ctx))
}

// PowerOn starts containerd, the kubelet and perch on a host that is off. The cable stays as it is.
func (h *Host) PowerOn(ctx context.Context) error {
	if _, err := h.node.Do(ctx, "sh", "-ec", bootScript, "sh", h.node.Dir); err != nil {
		return fmt.Errorf("boot %s: %w", h.Name, err)
	}
	if err := h.StartRuntime(ctx); err != nil {
		return err
	}
	_, err := h.Shell(ctx, "systemctl start kubelet perch")
	return err
}

// Unplug takes the host's link down.
func (h *Host) Unplug() error { return h.node.Cut() }

// Plug takes the host's link up again.
func (h *Host) Plug() error { return h.node.Mend() }
