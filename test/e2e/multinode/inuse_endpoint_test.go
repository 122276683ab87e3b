//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

func TestInUse_KeepsItsEndpoint(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	c := newClusterInUse(ctx, t, nil)
	c.moveLoadBalancerToGit(ctx)

	c.run("a harmless edit reaches all nodes", func(*testing.T) {
		c.measureOutage(ctx, "a harmless edit of haproxy.cfg", func() {
			c.awaitCommit(ctx, c.push(ctx, "Keep idle connections longer", "sed -i 's/ 1h$/ 2h/' load-balancer/haproxy.cfg"), rolloutTimeout)
		})
	})
	c.run("a wrong address is refused", func(t *testing.T) {
		c.measureOutage(ctx, "a wrong virtual address", func() {
			before := c.runOnNode(ctx, c.Nodes[0], "cat /etc/kubernetes/manifests/keepalived.yaml")
			commit, _ := c.pushWrongAddress(ctx)
			if after := c.runOnNode(ctx, c.Nodes[0], "cat /etc/kubernetes/manifests/keepalived.yaml"); after != before {
				t.Errorf("the refused commit has changed keepalived:\n%s", after)
			}
			c.revert(ctx, commit)
		})
	})
	c.run("a wrong backend port is rolled back", func(t *testing.T) {
		c.measureOutage(ctx, "a wrong backend port, and its revert", func() {
			commit := c.pushWrongBackendPort(ctx)
			m := c.awaitRollback(ctx, commit, "other nodes may already run this commit, so revert it")
			if status := c.readStatus(ctx, m); len(status.Rejected) != 1 {
				t.Errorf("the rollback has brought the endpoint back, but %s has blocked %v", m.Name, status.Rejected)
			}
			c.runOnLaptop(ctx, "fleet", "! perch fleet wait --timeout 1m")
			c.revert(ctx, commit)
		})
	})
	c.checkServiceWasReachable()
}

func (c clusterInUse) pushWrongBackendPort(ctx context.Context) string {
	c.t.Helper()
	return c.push(ctx, "Use another port", "sed -i 's/:6443 /:6444 /' load-balancer/haproxy.cfg")
}

// pushWrongAddress waits until all nodes have refused a commit that changes the virtual address, and returns the commit and the refusal.
func (c clusterInUse) pushWrongAddress(ctx context.Context) (commit, refusal string) {
	c.t.Helper()
	commit = c.push(ctx, "Copy the settings of staging", fmt.Sprintf("sed -i 's/%s$/%s/' load-balancer/keepalived.conf", c.VirtualAddress(), c.Switch.Address(99)))
	for _, m := range c.Nodes {
		refusal = c.awaitRefusal(ctx, m, "Pod kube-system/keepalived names that address")
	}
	return commit, refusal
}

func (c clusterInUse) awaitRefusal(ctx context.Context, m *cluster.Member, text string) (refusal string) {
	c.t.Helper()
	c.await(3*time.Minute, m.Name+" refuses the commit", func() bool {
		time.Sleep(time.Second)
		last := c.readStatus(ctx, m).LastSync
		refusal = last.Error
		return last.Outcome == "Refused" && strings.Contains(refusal, text)
	})
	c.Say("%s", refusal)
	return refusal
}
