package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// StartContainerd starts containerd and waits until its CRI answers. Containers that ran when it stopped are found again.
func (n *Node) StartContainerd(ctx context.Context) (err error) {
	path := "PATH=" + filepath.Dir(n.containerdBinary("containerd")) + ":" + os.Getenv("PATH") // for the shim
	if n.options.UserNamespaces {
		path = strings.Replace(path, "=", "="+n.programs.runc()+":", 1)
	}
	n.containerd, err = n.run(n.ContainerdLog, []string{path}, n.containerdBinary("containerd"), "--config", filepath.Join(n.Dir, "containerd.toml"))
	if err != nil {
		return err
	}
	if err := n.containerd.await(ctx, time.Minute, n.criReady); err != nil {
		return fmt.Errorf("start containerd: %w", err)
	}
	return nil
}

// StopContainerd stops containerd; containers run on.
func (n *Node) StopContainerd() { n.containerd.stop() }
