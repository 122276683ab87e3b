//go:build e2efleet

package multinode

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

var perch = agenttest.Perch()

// mayTellTheirNodes is what the agents' reports take.
const mayTellTheirNodes = `
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: perch-nodes}
rules: [{apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}, {apiGroups: [events.k8s.io], resources: [events], verbs: [create]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: perch-nodes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: perch-nodes}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:nodes"}]
`

// TestAgentsBringTheNodesUp has three agents bring three empty nodes up from one repository. Each has an identity of its own, by which it tells its Node.
func TestAgentsBringTheNodesUp(t *testing.T) {
	c := cluster.Start(t, cluster.Options{})
	ctx := limit(t, 15*time.Minute)
	repository := c.Repository(ctx, "")
	for _, m := range c.Nodes {
		startAgent(t, c, m, repository)
	}
	commit := repository.Push("three nodes")
	testutil.Await(t, 8*time.Minute, "all three run the first commit", func() bool { return runs(c, commit) })
	if err := c.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.MarkControlPlanes(ctx); err != nil {
		t.Fatal(err)
	}
	c.Say("three nodes are ready")
	if err := c.Apply(ctx, []byte(mayTellTheirNodes)); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Nodes {
		testutil.Await(t, 2*time.Minute, m.Name+" tells its Node what it runs", func() bool {
			var n corev1.Node
			return c.Do(ctx, "GET", "/api/v1/nodes/"+m.Name, nil, &n) == nil && n.Annotations["perch/commit"] == commit
		})
	}
	// An agent is started again by a boot, unless the test has ended it.
	if err := c.Nodes[0].Agent().Stop(); err != nil {
		t.Error(err)
	}
	for _, m := range c.Nodes[:2] {
		if err := m.Reboot(ctx); err != nil {
			t.Fatal(err)
		}
		if err := c.AwaitWell(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if c.Nodes[0].Agent().Running() || !c.Nodes[1].Agent().Running() {
		t.Errorf("after their boots agents run: %t on the first, %t on the second", c.Nodes[0].Agent().Running(), c.Nodes[1].Agent().Running())
	}
}

func startAgent(t *testing.T, c *cluster.Cluster, m *cluster.Member, r *cluster.Repository) {
	t.Helper()
	kubeconfig, err := m.Identity(t.Context(), cluster.Balanced)
	if err != nil {
		t.Fatal(err)
	}
	config, err := m.Configure(cluster.AgentConfiguration{Source: r.URL, Kubernetes: "kubeconfig: " + kubeconfig, More: "etcd: {allowBootstrap: true}\n"})
	if err != nil {
		t.Fatal(err)
	}
	agent, err := m.StartAgent(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the agent on %s ends its log:\n%s", m.Name, agent.Tail(30))
		}
	})
}

func runs(c *cluster.Cluster, commit string) bool {
	for _, m := range c.Nodes {
		if !m.Runs(commit) {
			return false
		}
	}
	return true
}
