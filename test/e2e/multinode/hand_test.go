//go:build e2efleet

// Package multinode proves perch on three real control-plane nodes.
package multinode

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestByHand is the rig's own proof, without any perch: three nodes come up from kubeadm's manifests, are upgraded by hand one after the other, one is
// cut off and one loses its power, and of all that nothing is left in the end.
func TestByHand(t *testing.T) {
	var footprint cluster.Footprint
	t.Run("cluster", func(t *testing.T) {
		c := cluster.Start(t, cluster.Options{})
		var err error
		if footprint, err = c.Footprint(); err != nil {
			t.Fatal(err)
		}
		if seen := footprint.Now(); len(seen) < 20 {
			t.Errorf("only %d things of the running cluster were noticed: this test cannot fail", len(seen))
		}
		boot(t, c)
		t.Run("idle", func(t *testing.T) { idles(t, c) })
		t.Run("upgrade", func(t *testing.T) { upgradesByHand(t, c) })
		t.Run("cut", func(t *testing.T) { isCut(t, c) })
		t.Run("power", func(t *testing.T) { losesPower(t, c) })
	})
	if left := footprint.Remains(); len(left) > 0 {
		t.Errorf("left behind:\n%s", strings.Join(left, "\n"))
	}
}

func boot(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	ctx := limit(t, 10*time.Minute)
	if err := c.Boot(ctx); err != nil {
		t.Fatal(err)
	}
	c.Say("three nodes are ready")
}

func limit(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// idles measures what three nodes take of this machine when nothing happens.
func idles(t *testing.T, c *cluster.Cluster) {
	const period = 20 * time.Second
	time.Sleep(5 * time.Second)
	var before, after [3]node.Usage
	var err error
	for i, m := range c.Nodes {
		if before[i], err = m.Usage(); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(period)
	for i, m := range c.Nodes {
		if after[i], err = m.Usage(); err != nil {
			t.Fatal(err)
		}
		c.Say("%s idle: %.0f%% of a core, %d MB", m.Name, 100*(after[i].Processor-before[i].Processor).Seconds()/period.Seconds(), after[i].Memory>>20)
	}
}

// upgradesByHand replaces etcd and the API server of one node after the other, and waits each time until the node is healthy.
func upgradesByHand(t *testing.T, c *cluster.Cluster) {
	ctx := limit(t, 15*time.Minute)
	o := c.Observe()
	time.Sleep(3 * time.Second)
	began := time.Now()
	for _, m := range c.Nodes {
		manifests, err := m.Manifests(ctx)
		if err != nil {
			t.Fatal(err)
		}
		replace(ctx, t, m, "etcd", strings.ReplaceAll(string(manifests["etcd.yaml"]), node.Etcd36, node.Etcd37))
		replace(ctx, t, m, "kube-apiserver", strings.ReplaceAll(string(manifests["kube-apiserver.yaml"]), node.FormerKubernetes, node.KubernetesVersion))
		c.Say("%s is upgraded", m.Name)
	}
	byHand = time.Since(began)
	o.Stop(t)
	if together := o.Changes.Together(cluster.Changing); len(together) > 0 {
		t.Errorf("two changed at once: %s", together)
	}
	for _, m := range c.Nodes {
		if changes := o.Changes.Of(m.Name, cluster.Changing); len(changes) != 2 {
			t.Errorf("%s was seen to change %d times, want 2: %v", m.Name, len(changes), changes)
		}
	}
	if o.Quorum.Fewest() != 2 {
		t.Errorf("%d etcd members were up at the worst, want 2", o.Quorum.Fewest())
	}
	if o.Traffic.Acknowledged() < 50 {
		t.Errorf("only %d writes were acknowledged", o.Traffic.Acknowledged())
	}
}

// replace writes a manifest, and returns when its Pod is another one and the node is healthy with it.
func replace(ctx context.Context, t *testing.T, m *cluster.Member, component, manifest string) {
	t.Helper()
	uid := func() string {
		pods, err := m.ControlPlane(ctx)
		if err != nil {
			t.Fatal(err)
		}
		pod := pods[component]
		return string(pod.UID)
	}
	before := uid()
	if err := m.WriteManifest(component+".yaml", []byte(manifest)); err != nil {
		t.Fatal(err)
	}
	isNew := func(pod *corev1.Pod) bool {
		return pod.Name == component+"-"+m.Name && string(pod.UID) != before && node.Ready(pod)
	}
	if _, err := m.WaitForPod(ctx, isNew); err != nil {
		t.Fatal(err)
	}
	if err := m.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
}

// isCut takes a node's link down and up again. The others have quorum, and their controllers notice that it is gone.
func isCut(t *testing.T, c *cluster.Cluster) {
	ctx := limit(t, 6*time.Minute)
	o := c.Observe()
	lost := c.Nodes[1]
	if err := lost.Cut(); err != nil {
		t.Fatal(err)
	}
	awaitReady(ctx, t, c, lost, false)
	if err := lost.Healthy(ctx); err == nil {
		t.Error("a node that is cut off is healthy")
	}
	c.Say("%s is not ready", lost.Name)
	if ready := c.Balancer.Ready(); len(ready) != 2 {
		t.Errorf("the balancer passes on to %v", ready)
	}
	if err := lost.Mend(); err != nil {
		t.Fatal(err)
	}
	awaitReady(ctx, t, c, lost, true)
	if err := c.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
	c.Say("%s is ready again", lost.Name)
	o.Stop(t)
}

func awaitReady(ctx context.Context, t *testing.T, c *cluster.Cluster, m *cluster.Member, want bool) {
	t.Helper()
	for {
		ready, err := c.NodeReady(ctx, m.Name)
		if err == nil && ready == want {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s ready: %t, %v; want %t", m.Name, ready, err, want)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// losesPower reboots a node. Its processes are others afterwards.
func losesPower(t *testing.T, c *cluster.Cluster) {
	ctx := limit(t, 6*time.Minute)
	o := c.Observe()
	m := c.Nodes[2]
	if err := m.Down(ctx); err != nil {
		t.Fatal(err)
	}
	if err := m.APIServerReady(ctx); err == nil {
		t.Error("the API server answers without power")
	}
	if usage, err := m.Usage(); usage.Memory != 0 || err != nil {
		t.Errorf("without power the node takes %d bytes, error %v", usage.Memory, err)
	}
	time.Sleep(2 * time.Second)
	if err := m.Up(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.AwaitWell(ctx); err != nil {
		t.Fatal(errors.Join(err, errors.New("after a power cut")))
	}
	awaitReady(ctx, t, c, m, true)
	c.Say("%s is healthy after a power cut", m.Name)
	o.Stop(t)
	if silent := o.Changes.Of(m.Name, cluster.Silent); len(silent) == 0 {
		t.Error("the kubelet without power was not seen to be silent")
	}
}
