//go:build e2efleet

package multinode

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

const (
	// auditPolicy is in a directory that kubeadm's API server mounts.
	auditPolicy = "/etc/kubernetes/pki/audit.yaml"
	// removeAudit is the operator's repair, on the nodes and in Git.
	removeAudit = "sed -i '/--audit-/d' "
)

// TestRepair_SurvivesOnThreeNodes repairs the API servers by hand after a file that they need has disappeared.
func TestRepair_SurvivesOnThreeNodes(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	a := newAdoption(ctx, t)
	c := adoptWithKey(ctx, t, a, a.Nodes[:])
	for _, m := range c.Nodes {
		c.runOnNode(ctx, m, "echo 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None}]' > "+auditPolicy)
	}
	// Without the barrier, the nodes would roll this commit back before anyone could repair them.
	c.runInClone(ctx, `sed -i 's|^    - kube-apiserver$|&\n    - --audit-log-path=-\n    - --audit-policy-file=`+auditPolicy+
		`\n    - --shutdown-watch-termination-grace-period=2s|' base/kube-apiserver.yaml
git commit -qam 'Audit requests' -m 'Barrier: true'; git push -q; perch fleet wait`)

	c.run("the API servers stop", func(t *testing.T) {
		for _, m := range c.Nodes {
			c.runOnNode(ctx, m, "rm "+auditPolicy)
			if err := m.SignalProgram("kube-apiserver", syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range c.Nodes {
			// The warning about the missing file comes earlier, when the agent may not have seen the Pod fail.
			c.awaitStatusText(ctx, m, "Pod kube-system/kube-apiserver began to fail")
		}
	})
	c.run("the repair stays until its commit is confirmed", func(t *testing.T) { c.repairAPIServers(ctx, t) })
}

func (c *keyCluster) repairAPIServers(ctx context.Context, t *testing.T) {
	logs := map[*cluster.Member]string{}
	for i, m := range c.Nodes {
		if i > 0 {
			c.runOnNode(ctx, m, "perch hold --reason incident")
		}
		logs[m] = c.readAgentLog(m)
		c.runOnNode(ctx, m, removeAudit+"/etc/kubernetes/manifests/kube-apiserver.yaml")
		defer watchForAudit(ctx, t, m)()
	}
	for _, m := range c.Nodes {
		c.await(5*time.Minute, m.Name+" serves again", func() bool { return m.APIServerReady(ctx) == nil })
	}
	c.awaitStatusText(ctx, c.Nodes[0], "a manual edit of Pod kube-system/kube-apiserver is kept")
	c.runInClone(ctx, removeAudit+"base/kube-apiserver.yaml; git commit -qam 'Stop auditing'; git push -q")
	for _, m := range c.Nodes[1:] {
		c.runOnNode(ctx, m, "perch release")
	}
	c.awaitCommit(ctx, c.readHead(), rolloutTimeout)
	for _, m := range c.Nodes {
		log := strings.TrimPrefix(c.readAgentLog(m), logs[m])
		beforeSlot, inSlot, _ := strings.Cut(log, "acquired rollout slot")
		inSlot, _, _ = strings.Cut(inSlot, "confirmed: the node runs")
		const write = "replaced the manifest"
		if strings.Contains(beforeSlot, write) || strings.Count(log, write) > 1 || strings.Count(log, write) != strings.Count(inSlot, write) {
			t.Errorf("%s has restarted its API server more than once, or outside of its slot:\n%s", m.Name, log)
		}
		if status := c.runOnNode(ctx, m, "perch status | cat || true"); strings.Contains(status, "manual edit") || strings.Contains(status, "Drift:") {
			t.Errorf("%s still has an edit", m.Name)
		}
	}
}

// watchForAudit fails the test if the broken manifest returns before stop is called.
func watchForAudit(ctx context.Context, t *testing.T, m *cluster.Member) (stop func()) {
	return wait.Go(ctx, func(ctx context.Context) {
		for wait.Sleep(ctx, 50*time.Millisecond) {
			manifest, err := os.ReadFile(filepath.Join(m.ManifestDir, "kube-apiserver.yaml"))
			if err != nil || strings.Contains(string(manifest), auditPolicy) {
				t.Errorf("%s has lost the repair: %v", m.Name, err)
				return
			}
		}
	})
}

// awaitStatusText waits until a warning in the status of a node contains a text.
func (c *keyCluster) awaitStatusText(ctx context.Context, m *cluster.Member, text string) {
	c.t.Helper()
	c.await(5*time.Minute, m.Name+" warns: "+text, func() bool {
		time.Sleep(2 * time.Second)
		warnings, _ := c.tryOnNode(ctx, m, "perch status | grep ^Warning") // The exit code describes the node.
		return strings.Contains(warnings, text)
	})
}
