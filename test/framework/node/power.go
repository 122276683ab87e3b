package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// CutPower does to the node's programs what a power cut does: the kubelet is gone, and no container runs any more. What they
// have written stays. StartKubelet is the boot.
func (n *Node) CutPower(ctx context.Context) error {
	n.StopKubelet()
	sandboxes, err := n.Sandboxes(ctx)
	if err != nil {
		return err
	}
	return n.cri(ctx, func(c runtimeapi.RuntimeServiceClient) error {
		var failed []error
		for _, sandbox := range sandboxes {
			_, err := c.StopPodSandbox(ctx, &runtimeapi.StopPodSandboxRequest{PodSandboxId: sandbox.Id})
			failed = append(failed, err)
		}
		return errors.Join(failed...)
	})
}

// PowerOff ends everything on the node at the same instant, agents too, and takes away what it has in memory: mounts, and containerd's state. Unlike
// after CutPower, nobody had the time to say goodbye.
func (n *Node) PowerOff(ctx context.Context) error {
	if err := trace.PowerOff(ctx, n.Dir); err != nil {
		return fmt.Errorf("power off %s: %w", n.Name, err)
	}
	forget, err := n.run(filepath.Join(n.Dir, "power.log"), nil, "sh", "-c", forgetMemory, n.Dir, n.ContainerdState())
	if err != nil {
		return err
	}
	<-forget.done
	if !forget.command.ProcessState.Success() {
		return fmt.Errorf("power off %s: forget what is in memory: %s\n%s", n.Name, forget.command.ProcessState, tail(filepath.Join(n.Dir, "power.log"), 10))
	}
	return nil
}

// forgetMemory unmounts all below a folder, the last first, and removes another.
const forgetMemory = `awk -v dir="$0/" 'index($5, dir) == 1 {print $5}' /proc/self/mountinfo | tac | while read -r m; do umount -l "$m" || exit; done && rm -rf "$1"`

// PowerOn boots: containerd, then the kubelet.
func (n *Node) PowerOn(ctx context.Context) error {
	if err := n.StartContainerd(ctx); err != nil {
		return err
	}
	return n.StartKubelet(ctx)
}
