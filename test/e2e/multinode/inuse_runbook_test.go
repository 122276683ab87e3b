//go:build e2efleet

package multinode

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

const endpointRunbookEntry = "The cluster's address does not answer"

// TestInUse_GetsItsEndpointBack follows the runbook on a cluster whose kubelets use the virtual address, as with older kubeadm.
func TestInUse_GetsItsEndpointBack(t *testing.T) {
	blocks := manual.Blocks(t, "docs/runbook.md", endpointRunbookEntry, "sh")
	addAddress, removeAddress, useOwnAPIServer := blocks[0], blocks[1], blocks[2]
	ctx := limit(t, 20*time.Minute)
	c := newClusterInUse(ctx, t, nil)
	for _, m := range c.Nodes {
		c.runOnNode(ctx, m, "echo 'health: {soak: 5s}' >> /etc/perch/perch.yaml; systemctl restart perch\n"+
			"sed -i 's|server: .*|server: "+c.URL+"|' /etc/kubernetes/kubelet.conf")
	}
	c.restartKubelets(ctx)
	c.moveLoadBalancerToGit(ctx)

	var mistake, override string
	c.run("a forced commit takes the address away", func(*testing.T) {
		var refusal string
		mistake, refusal = c.pushWrongAddress(ctx)
		override = c.forceCommit(ctx, refusal)
		c.runOnNode(ctx, c.Nodes[0], "perch check || true", "WARN  endpoint", endpointRunbookEntry)
		c.awaitStatus(ctx, "an agent warns about the endpoint", func(s nodeStatus) bool { return s.hasWarning("endpoint") })
	})
	c.run("the runbook brings the address back", func(*testing.T) {
		revert := c.revertAfterKubeletRestarts(ctx, override, mistake)
		c.runOnNode(ctx, c.Nodes[1], strings.ReplaceAll(addAddress, "192.0.2.10", c.VirtualAddress()))
		c.awaitCommit(ctx, revert, rolloutTimeout)
		c.runOnNode(ctx, c.Nodes[1], strings.ReplaceAll(removeAddress, "192.0.2.10", c.VirtualAddress()))
		c.awaitEndpoint(ctx)
	})
	c.run("a forced commit breaks haproxy", func(*testing.T) {
		mistake = c.pushWrongBackendPort(ctx)
		last := c.awaitRollback(ctx, mistake, "control-plane endpoint")
		override = c.forceCommit(ctx, c.awaitRefusal(ctx, last, "if the endpoint is meant to move"))
	})
	c.run("the runbook brings haproxy back", func(t *testing.T) {
		revert := c.revertAfterKubeletRestarts(ctx, override, mistake)
		edit, needsRestart := strings.CutSuffix(useOwnAPIServer, "&&\nsystemctl restart kubelet\n")
		if !needsRestart {
			t.Fatalf("the runbook does not end by restarting the kubelet:\n%s", edit)
		}
		for _, m := range c.Nodes {
			c.runOnNode(ctx, m, strings.ReplaceAll(edit, "192.0.2.11", m.IP))
		}
		c.restartKubelets(ctx) // These nodes have no systemd.
		c.awaitCommit(ctx, revert, rolloutTimeout)
		c.awaitEndpoint(ctx)
	})
}

// forceCommit pushes the override at the end of a refusal, and waits until all nodes run that commit.
func (c clusterInUse) forceCommit(ctx context.Context, refusal string) string {
	c.t.Helper()
	commit := c.push(ctx, "Force it", "cat >> perch.yaml <<'EOF'\n"+refusal[strings.LastIndex(refusal, "\noverrides:")+1:]+"\nEOF")
	c.await(rolloutTimeout, "all nodes run the forced commit", func() bool {
		time.Sleep(2 * time.Second)
		return c.countNodesRunning(ctx, commit) == len(c.Nodes)
	})
	return commit
}

// revertAfterKubeletRestarts returns a revert of the given commits once a node delays it, and points to the runbook.
func (c clusterInUse) revertAfterKubeletRestarts(ctx context.Context, commits ...string) string {
	c.t.Helper()
	c.restartKubelets(ctx)
	revert := c.push(ctx, "Revert", "git revert -n "+strings.Join(commits, " "))
	c.await(3*time.Minute, c.Nodes[0].Name+" waits for its kubelet", func() bool {
		time.Sleep(time.Second)
		last := c.readStatus(ctx, c.Nodes[0]).LastSync
		return last.Outcome == "Held" && strings.Contains(last.Error, "KubeletNotReady") &&
			strings.Contains(last.Error, endpointRunbookEntry)
	})
	return revert
}

func (c clusterInUse) restartKubelets(ctx context.Context) {
	c.t.Helper()
	for _, m := range c.Nodes {
		if err := m.RestartKubelet(ctx); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c clusterInUse) awaitEndpoint(ctx context.Context) {
	c.t.Helper()
	c.await(2*time.Minute, "the endpoint answers, and no agent warns", func() bool {
		time.Sleep(2 * time.Second)
		hasWarning := slices.ContainsFunc(c.Nodes[:], func(m *cluster.Member) bool { return c.readStatus(ctx, m).hasWarning("endpoint") })
		return !hasWarning && c.Do(ctx, http.MethodGet, "/readyz", nil, nil) == nil
	})
	c.runOnNode(ctx, c.Nodes[1], "perch check", "PASS  endpoint")
}
