package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

// Member is one of the nodes.
type Member struct {
	*node.Node
	cluster *Cluster
	agent   *Agent
}

// Components are the Pods of a control plane, in the order in which one stands on the other.
var Components = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}

// Manifests are kubeadm's own for this node, by file name: its etcd is one of three, and its API server asks that etcd alone. Ports are the usual
// ones; host paths are below the node's folder, so no two nodes have the same.
func (m *Member) Manifests(ctx context.Context) (map[string][]byte, error) {
	manifests, err := m.KubeadmManifests(ctx)
	if err != nil {
		return nil, err
	}
	if len(manifests) != len(Components) {
		return nil, fmt.Errorf("kubeadm wrote %d manifests, want %d", len(manifests), len(Components))
	}
	tags := strings.NewReplacer(node.Etcd37, m.cluster.options.EtcdImage, ":"+node.KubernetesVersion, ":"+m.cluster.options.Kubernetes)
	adapt := fleet.Fit
	if m.cluster.options.KubeadmProbes {
		adapt = fleet.FitWithOwnProbes
	}
	for name, content := range manifests {
		fit, err := adapt(m.Node, content)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		manifests[name] = []byte(tags.Replace(string(fit)))
		if edit := m.cluster.options.EditManifest; edit != nil {
			manifests[name] = []byte(edit(m, name, string(manifests[name])))
		}
	}
	if m.cluster.options.InUse {
		return manifests, m.addLoadBalancer(manifests)
	}
	return manifests, nil
}

// Healthy returns nil if all Pods of the control plane are ready, and its API server and etcd member say so themselves. It is asked at the
// node's loopback: a node whose link is cut is unhealthy for its etcd has no leader, and not since nobody reaches it.
func (m *Member) Healthy(ctx context.Context) error {
	pods, err := m.ControlPlane(ctx)
	if err != nil {
		return err
	}
	for _, name := range Components {
		if pod, found := pods[name]; !found || !node.Ready(&pod) {
			return fmt.Errorf("%s on %s is not ready", name, m.Name)
		}
	}
	return errors.Join(m.APIServerReady(ctx), m.EtcdHealthy(ctx))
}

// AwaitWell returns when the node is healthy, or with an error when ctx is done.
func (m *Member) AwaitWell(ctx context.Context) error {
	return until(ctx, func() error { return m.Healthy(ctx) })
}

// ControlPlane are the Pods of the control plane, by component.
func (m *Member) ControlPlane(ctx context.Context) (map[string]corev1.Pod, error) {
	all, err := m.Pods(ctx)
	if err != nil {
		return nil, err
	}
	pods := map[string]corev1.Pod{}
	for _, pod := range all {
		if name := strings.TrimSuffix(pod.Name, "-"+m.Name); slices.Contains(Components, name) {
			pods[name] = pod
		}
	}
	return pods, nil
}

func (m *Member) stop() error {
	if m.agent != nil {
		m.agent.Kill()
	}
	return m.Node.Stop()
}
