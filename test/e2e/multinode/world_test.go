//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// world is three nodes whose agents use rollout slots, and the repository that they follow.
type world struct {
	t *testing.T
	*cluster.Cluster
	git    *cluster.Repository
	commit string // that all of them ran last
	health string // health is the agents' health configuration. If it is empty, the default of package cluster applies.
	// schedule is the agents' poll schedule. If it is empty, the default of package cluster applies.
	schedule string
}

// newWorld starts three nodes, gives each agent an identity of its own under the manifests of examples/cluster, and has them take over what runs, which
// restarts nothing.
func newWorld(t *testing.T, rollout string) *world {
	t.Helper()
	return newWorldWith(t, rollout, cluster.Options{})
}

// newWorldWith is like newWorld, for a cluster with other options.
func newWorldWith(t *testing.T, rollout string, options cluster.Options) *world {
	t.Helper()
	w := &world{t: t, Cluster: cluster.Start(t, options)}
	boot(t, w.Cluster)
	ctx := limit(t, 10*time.Minute)
	w.apply(ctx, "../../../examples/cluster")
	w.git = w.Repository(ctx, rollout)
	w.commit = w.git.Push("what runs")
	before := w.uids(ctx)
	for _, m := range w.Nodes {
		w.startAgent(ctx, m, cluster.Balanced, "")
	}
	w.awaitAll(w.commit, 5*time.Minute)
	if after := w.uids(ctx); after != before {
		t.Fatalf("taking over has restarted Pods:\n%s\nbecame\n%s", before, after)
	}
	return w
}

func (w *world) startAgent(ctx context.Context, m *cluster.Member, through cluster.Door, more string) {
	w.t.Helper()
	kubeconfig, err := m.Identity(ctx, through)
	if err != nil {
		w.t.Fatal(err)
	}
	config, err := m.Configure(cluster.AgentConfiguration{Source: w.git.URL, Schedule: w.schedule, Health: w.health, Kubernetes: fmt.Sprintf("kubeconfig: %q", kubeconfig), More: more})
	if err != nil {
		w.t.Fatal(err)
	}
	if _, err := m.StartAgent(config); err != nil {
		w.t.Fatal(err)
	}
}

// uids are those of all control-plane Pods.
func (w *world) uids(ctx context.Context) string {
	w.t.Helper()
	var all strings.Builder
	for _, m := range w.Nodes {
		pods, err := m.ControlPlane(ctx)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, component := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			fmt.Fprintf(&all, "%s %s %s\n", m.Name, component, pods[component].UID)
		}
	}
	return all.String()
}

// awaitContainerStatuses returns the control plane Pods of a node once its kubelet reports the containers of the given
// components. The kubelet can lose the status of a running Pod for 90 seconds (see kubelet.IsStatusMissing).
func (w *world) awaitContainerStatuses(ctx context.Context, m *cluster.Member, names ...string) map[string]corev1.Pod {
	w.t.Helper()
	var pods map[string]corev1.Pod
	hasStatuses := func() bool {
		var err error
		if pods, err = m.ControlPlane(ctx); err != nil {
			w.t.Fatal(err)
		}
		return !slices.ContainsFunc(names, func(name string) bool { return len(pods[name].Status.ContainerStatuses) == 0 })
	}
	if !hasStatuses() {
		w.await(2*time.Minute, "the kubelet of "+m.Name+" reports its containers again", hasStatuses)
	}
	return pods
}

// awaitAll returns when all nodes have confirmed a commit.
func (w *world) awaitAll(commit string, within time.Duration) {
	w.t.Helper()
	w.await(within, fmt.Sprintf("all nodes run %.12s", commit), func() bool {
		for _, m := range w.Nodes {
			if !m.Runs(commit) {
				return false
			}
		}
		return true
	})
}

// await waits for something, and on the way to failing shows what the agents say.
func (w *world) await(within time.Duration, what string, is func() bool) {
	w.t.Helper()
	for end := time.Now().Add(within); !is(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("not within %s: %s\n%s", within, what, w.logs())
		}
	}
	w.Say("%s", what)
}

func (w *world) logs() string {
	var all strings.Builder
	for _, m := range w.Nodes {
		log := w.rawLog(m)
		fmt.Fprintf(&all, "agent of %s:\n%s\n", m.Name, log[max(0, len(log)-6000):])
	}
	return all.String()
}

// rawLog is all that a node's agents have said; empty if there was none.
func (w *world) rawLog(m *cluster.Member) string {
	if m.Agent() == nil {
		return ""
	}
	data, err := os.ReadFile(m.Agent().Log)
	if err != nil {
		w.t.Fatal(err)
	}
	return string(data)
}

// apply does what kubectl apply -k does with a folder of manifests. A busy machine's API server may be away for a moment, and the balancer cut who speaks to it.
func (w *world) apply(ctx context.Context, folder string) {
	w.t.Helper()
	data, err := os.ReadFile(filepath.Join(folder, "kustomization.yaml"))
	if err != nil {
		w.t.Fatal(err)
	}
	var k struct{ Resources []string }
	if err := yaml.Unmarshal(data, &k); err != nil {
		w.t.Fatal(err)
	}
	for _, file := range k.Resources {
		w.await(time.Minute, file+" is applied", func() bool { err = w.ApplyFile(ctx, filepath.Join(folder, file)); return err == nil })
	}
}
