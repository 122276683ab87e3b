//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

var (
	memberListPattern     = regexp.MustCompile(`--initial-cluster=.*`)
	advisedRemovalPattern = regexp.MustCompile("`(perch etcd remove-member [^`]*)`")
	printedRemovalPattern = regexp.MustCompile(`"(perch etcd remove-member [^"]*)"`)
)

// TestGracefulSettings_OutlastAnEmptiedMember deletes the data of a member that every API server uses.
func TestGracefulSettings_OutlastAnEmptiedMember(t *testing.T) {
	ctx := limit(t, 30*time.Minute)
	a := newAdoption(ctx, t)
	a.reduceMemberLists(ctx)
	c := adoptWithKey(ctx, t, a, a.Nodes[:])
	c.allowJoins(ctx)
	survivor, emptied := c.Nodes[0], c.Nodes[2]
	c.Kubeconfig = survivor.Kubeconfig

	c.run("a push enables the settings", func(t *testing.T) {
		output := c.runInClone(ctx, `echo 'components: [../components/graceful]' >> base/kustomization.yaml
perch validate . --since HEAD; git commit -qam 'Restart gracefully'; git push -q; perch fleet wait`)
		if strings.Contains(output, "warning:") {
			t.Error("the component causes a warning")
		}
	})
	c.run("no write is lost, and the advice brings the member back", func(t *testing.T) {
		stopWriting := c.startWriting(ctx)
		c.deleteEtcdData(ctx, emptied)
		command := c.awaitVerdict(ctx, emptied.Name)
		written := stopWriting()
		c.runOnNode(ctx, emptied, "test ! -e /var/lib/etcd/member/wal")
		c.expectConfigMaps(ctx, survivor, written)

		c.followRemovalAdvice(ctx, c.runOnNode(ctx, emptied, command+" || true"), survivor, emptied)
		c.runInClone(ctx, "perch fleet wait")
		c.runOnNode(ctx, emptied, "perch check", "3 members healthy")
		c.expectConfigMaps(ctx, emptied, written)
	})
	c.run("a lost quorum is recovered", func(*testing.T) {
		c.configureAgent(ctx, survivor, "kubelet: {restart: [sh, -c, '"+survivor.KubeletRestart()+"']}")
		d := &disaster{world: c.world}
		d.writes(ctx, "last")
		for _, m := range c.Nodes[1:] {
			c.powerOff(ctx, m)
		}
		c.await(time.Minute, "the remaining member has no leader", func() bool {
			status, err := survivor.ReadEtcdStatus(ctx)
			return err == nil && status.Leader == 0
		})
		c.runOnNode(ctx, survivor, "exec < <(yes)\n"+manual.Blocks(c.t, "docs/disaster.md", "Quorum is lost", "sh")[0])
		c.expectConfigMaps(ctx, survivor, []string{"last"})
		c.runInClone(ctx, "kubectl create configmap recovered")
	})
}

// reduceMemberLists leaves each member with only itself in --initial-cluster, as kubeadm upgrade does
// (cmd/kubeadm/app/phases/upgrade/staticpods.go calls CreateLocalEtcdStaticPodManifestFile, which passes no members).
func (a *adoption) reduceMemberLists(ctx context.Context) {
	a.t.Helper()
	for _, m := range a.Nodes {
		manifest, err := os.ReadFile(filepath.Join(m.ManifestDir, "etcd.yaml"))
		if err != nil {
			a.t.Fatal(err)
		}
		own := fmt.Sprintf("--initial-cluster=%s=https://%s:2380", m.Name, m.IP)
		a.replaceMember(ctx, m, memberListPattern.ReplaceAll(manifest, []byte(own)))
	}
	if err := a.AwaitWell(ctx); err != nil {
		a.t.Fatal(err)
	}
}

// deleteEtcdData takes the directory of a running member away, and lets the kubelet start it again.
func (c *keyCluster) deleteEtcdData(ctx context.Context, m *cluster.Member) {
	c.t.Helper()
	pods := c.awaitContainerStatuses(ctx, m, "etcd")
	c.runOnNode(ctx, m, "rm -r /var/lib/etcd/member")
	_, id, _ := strings.Cut(pods["etcd"].Status.ContainerStatuses[0].ContainerID, "://")
	if err := m.KillContainer(ctx, id); err != nil {
		c.t.Fatal(err)
	}
}

// startWriting creates ConfigMaps through the load balancer until stop is called, which returns the acknowledged ones.
func (c *keyCluster) startWriting(ctx context.Context) (stop func() []string) {
	var acknowledged []string
	stopLoop := wait.Go(ctx, func(ctx context.Context) {
		for i := 0; wait.Sleep(ctx, 200*time.Millisecond); i++ {
			name := fmt.Sprint("write-", i)
			if c.Do(ctx, http.MethodPost, configMaps, map[string]any{"metadata": map[string]string{"name": name}}, nil) == nil {
				acknowledged = append(acknowledged, name)
			}
		}
	})
	return func() []string {
		stopLoop()
		c.Say("RESULT %d writes were acknowledged", len(acknowledged))
		if len(acknowledged) == 0 {
			c.t.Error("the cluster accepted no write")
		}
		return acknowledged
	}
}

// expectConfigMaps checks that the etcd member of a node has stored each of the ConfigMaps.
func (c *keyCluster) expectConfigMaps(ctx context.Context, m *cluster.Member, names []string) {
	c.t.Helper()
	for _, name := range names {
		if stored, err := m.EtcdGet(ctx, "/registry/configmaps/default/"+name); err != nil || len(stored) == 0 {
			c.t.Errorf("the member of %s lacks the ConfigMap %s: %v", m.Name, name, err)
		}
	}
}

// awaitVerdict waits until the fleet's verdict reports a failing Pod on a node, and returns the command that it suggests there.
func (c *keyCluster) awaitVerdict(ctx context.Context, node string) string {
	c.t.Helper()
	var report struct {
		Verdict struct{ State, Reason, Command, Node string }
	}
	c.await(5*time.Minute, "the verdict names "+node, func() bool {
		output, _ := c.tryOnNode(ctx, c.Nodes[0], "perch fleet status -o json --kubeconfig /etc/kubernetes/admin.conf") // It may fail meanwhile.
		return json.Unmarshal([]byte(output), &report) == nil && strings.Contains(report.Verdict.Reason, node+" has a failing Pod")
	})
	c.Say("verdict: %+v", report.Verdict)
	if report.Verdict.State != "NeedsAttention" || report.Verdict.Node != node {
		c.t.Fatalf("the verdict is %+v", report.Verdict)
	}
	return report.Verdict.Command
}

// followRemovalAdvice runs the command in the status of an emptied node, and then the ones that it prints.
func (c *keyCluster) followRemovalAdvice(ctx context.Context, status string, survivor, emptied *cluster.Member) {
	c.t.Helper()
	advice := advisedRemovalPattern.FindStringSubmatch(strings.Join(strings.Fields(status), " "))
	if advice == nil || strings.Contains(status, "git revert") {
		c.t.Fatalf("the status advises no removal, or a revert:\n%s", status)
	}
	printed := c.runOnNode(ctx, survivor, advice[1]+" --yes", "kubeadm reset")
	c.powerOff(ctx, emptied)
	c.await(3*time.Minute, "the Node is not ready", func() bool {
		isReady, err := c.NodeReady(ctx, emptied.Name)
		return err == nil && !isReady
	})
	printed = c.runOnNode(ctx, survivor, printedRemovalPattern.FindStringSubmatch(printed)[1]+" --yes")
	c.reinstall(ctx, emptied)
	c.followJoinSteps(ctx, printed, emptied)
}
