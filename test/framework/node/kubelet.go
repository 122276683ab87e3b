package node

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"
)

// kubeletFlags are those that kubeadm writes into kubeadm-flags.env.
func (n *Node) kubeletFlags() []string {
	flags := []string{"--hostname-override=" + n.Name, "--root-dir=" + n.RootDir, "--cert-dir=" + filepath.Join(n.RootDir, "pki")}
	if n.IP != "" {
		flags = append(flags, "--node-ip="+n.IP)
	}
	return flags
}

// StartKubelet starts the kubelet and waits until it answers on HealthzURL, and listens at KubeletURL.
func (n *Node) StartKubelet(ctx context.Context) (err error) {
	argv := append([]string{n.programs.kubelet(n.options.Kubelet), "--config=" + n.KubeletConfig, "--v=2"}, n.kubeletFlags()...)
	if n.options.DropIn {
		argv = append(argv, "--config-dir="+n.dropIns())
	}
	if !n.hasPodsAPI() {
		argv = append(argv, n.readOnlyFlags()...)
	}
	if !n.Standalone {
		argv = append(argv, "--kubeconfig="+filepath.Join(n.KubeconfigDir, "kubelet.conf"))
		argv = append(argv, n.bootstrapFlags()...)
	}
	argv = append(argv, n.extraKubeletFlags...)
	if n.kubelet, err = n.run(n.KubeletLog, nil, argv...); err != nil {
		return err
	}
	if err := n.kubelet.await(ctx, time.Minute, n.kubeletAnswers); err != nil {
		return fmt.Errorf("start the kubelet: %w", err)
	}
	return nil
}

// kubeletAnswers returns nil when both of the kubelet's servers do: it opens one after the other.
func (n *Node) kubeletAnswers(ctx context.Context) error {
	if err := get(ctx, n.oneShot(look), n.HealthzURL); err != nil {
		return err
	}
	connection, err := n.dialNetwork(ctx, "tcp", strings.TrimPrefix(n.KubeletURL, "https://"))
	if err != nil {
		return err
	}
	return connection.Close()
}

// StopKubelet stops the kubelet; Pods run on.
func (n *Node) StopKubelet() { n.kubelet.stop() }

// RestartKubelet stops and starts the kubelet.
func (n *Node) RestartKubelet(ctx context.Context) error {
	n.StopKubelet()
	return n.StartKubelet(ctx)
}

// RestartKubeletWith restarts the kubelet with flags that follow its usual ones, and replace those of an earlier call.
func (n *Node) RestartKubeletWith(ctx context.Context, flags ...string) error {
	n.extraKubeletFlags = flags
	return n.RestartKubelet(ctx)
}

// UpgradeKubelet stops the kubelet, and starts the newest one.
func (n *Node) UpgradeKubelet(ctx context.Context) error {
	n.options.Kubelet = NewestKubelet
	return n.RestartKubelet(ctx)
}

// get returns an error unless url answers 200.
func get(ctx context.Context, client *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", url, response.Status)
	}
	return nil
}
