//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
)

// TestNodes_ReplacesTheFirstNode destroys the node that has created the cluster, and follows the printed commands.
func TestNodes_ReplacesTheFirstNode(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	a := newAdoption(ctx, t)
	c := adoptWithKey(ctx, t, a, a.Nodes[:])
	dead, survivor := c.Nodes[0], c.Nodes[1]
	c.Kubeconfig = survivor.Kubeconfig
	c.allowJoins(ctx)
	removal := strings.Replace(manual.Blocks(t, "docs/nodes.md", "A node is dead", "sh")[0], "cp-3", dead.Name+" --yes", 1)

	c.run("a running node is not deleted", func(*testing.T) {
		c.runOnNode(ctx, survivor, "! "+removal, "still responds")
	})
	c.run("a dead node is replaced", func(t *testing.T) {
		backups := c.requireSignaturesAndCopies(ctx)
		c.runInClone(ctx, `echo 'components: [../components/graceful]' >> base/kustomization.yaml; git commit -qam 'Shut down gracefully'
for i in $(seq 20); do kubectl create secret generic secret-$i --from-literal=password=hunter2 > /dev/null; done`)
		key := c.followOutput(ctx, "perch encryption enable")
		head, beforeOutage := c.readHead(), c.describeContainersOf(ctx, c.Nodes[1:]...)

		c.powerOff(ctx, dead)
		c.await(3*time.Minute, "the Node is not ready", func() bool {
			isReady, err := c.NodeReady(ctx, dead.Name)
			return err == nil && !isReady
		})
		// The power loss can stall requests for longer than a leader has to renew its Lease, and then the leader exits.
		leaderContainer := regexp.MustCompile(`(?m)^(kube-(?:controller-manager|scheduler)\S+ \S+) .*$`)
		before := c.describeContainersOf(ctx, c.Nodes[1:]...)
		if leaderContainer.ReplaceAllString(before, "$1") != leaderContainer.ReplaceAllString(beforeOutage, "$1") {
			t.Errorf("a survivor's Pod has restarted during the outage; before:\n%safter:\n%s", beforeOutage, before)
		}
		printed := c.runOnNode(ctx, survivor, removal)
		c.runOnNode(ctx, survivor, removal, printed[strings.Index(printed, "To replace"):])
		c.runInClone(ctx, "rm -r "+backups+"/*; test -z \"$(kubectl get clusterrole/perch-node-cp-1 node/cp-1 --ignore-not-found)\"")
		c.reinstall(ctx, dead)
		c.commands = 1
		c.followJoinSteps(ctx, printed, dead)
		c.awaitCommit(ctx, head, rolloutTimeout)
		c.Say("the replacement has taken %d commands", c.commands)

		c.runInClone(ctx, "kubectl --server https://"+dead.IP+":6443 create secret generic new --from-literal=password=hunter2; perch fleet status")
		c.expectStoredWith(ctx, t, key)
		c.runOnNode(ctx, dead, "perch etcd backup; perch status | cat; find "+backups+" -name '*.age' | grep "+dead.Name, "  signed by ")
		if after := c.describeContainersOf(ctx, c.Nodes[1:]...); after != before {
			t.Errorf("a survivor's Pod has restarted; before:\n%safter:\n%s", before, after)
		}
		if restarts := strings.Count(c.readAgentLog(dead)[strings.LastIndex(c.readAgentLog(dead), "agent started"):], "replaced the manifest"); restarts != 0 {
			t.Errorf("the new node has restarted %d Pods, although Git has the flags with which etcd has joined", restarts)
		}
	})
}

// requireSignaturesAndCopies makes all nodes verify commits and copy their backups, and returns the directory of the copies.
func (c *keyCluster) requireSignaturesAndCopies(ctx context.Context) string {
	c.t.Helper()
	backups, key := c.t.TempDir(), filepath.Join(c.laptop, "key")
	c.runInClone(ctx, `ssh-keygen -q -t ed25519 -N '' -C '' -f ~/key
git config gpg.format ssh; git config user.signingKey ~/key; git config commit.gpgSign true; git commit -q --allow-empty -m Sign; git push -q`)
	for _, m := range c.Nodes {
		publicKey := strings.TrimSpace(c.runOnNode(ctx, m, "cat "+key+".pub"))
		c.runOnNode(ctx, m, "echo ada@example.com "+publicKey+" > /etc/perch/allowed_signers")
		c.configureAgent(ctx, m, fmt.Sprintf(`source: {verify: {mode: required, allowedSigners: /etc/perch/allowed_signers}}
backup: {recipients: [%s], destinations: [{directory: %s}]}`, publicKey, backups))
	}
	return backups
}

func TestNodes_GrowsFromOneToThree(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	c, first := newSingleNode(ctx, t)
	c.allowJoins(ctx)
	var printed []string

	c.run("one push adds both nodes", func(*testing.T) {
		addresses := strings.NewReplacer("192.0.2.12", c.Nodes[1].IP, "192.0.2.13", c.Nodes[2].IP)
		for command := range strings.SplitSeq(manual.Blocks(t, "docs/nodes.md", "Add a node", "sh")[0], "&&\n") {
			printed = append(printed, c.runInClone(ctx, addresses.Replace(command)))
			c.commands++
		}
		for _, match := range printedCommandPattern.FindAllStringSubmatch(printed[1], -1) {
			c.runInClone(ctx, match[1])
			c.commands++
		}
	})
	c.run("they join without a restart", func(*testing.T) {
		for i, m := range c.Nodes[1:] {
			c.powerOff(ctx, m)
			c.reinstall(ctx, m)
			c.followJoinSteps(ctx, printed[i], m)
		}
		c.awaitCommit(ctx, c.readHead(), time.Minute)
		c.Say("growing has taken %d commands", c.commands)
	})
	c.run("a node joins again from a clone", func(*testing.T) {
		m := c.Nodes[2]
		c.runOnNode(ctx, first, "perch etcd remove-member cp-3 --yes")
		c.powerOff(ctx, m)
		c.runInClone(ctx, "kubectl delete node cp-3")
		c.reinstall(ctx, m)
		steps, _, _ := strings.Cut(printed[1], "  cp-1# scp")
		for _, block := range manual.Blocks(t, "docs/nodes.md", "Join from a clone", "sh") {
			steps += "cp-3# " + strings.ReplaceAll(strings.TrimSpace(block), "\n", " ") + "\n"
		}
		c.followJoinSteps(ctx, strings.Replace(steps, "git clone", "cd "+m.Dir+"; git clone", 1), m)
		c.awaitCommit(ctx, c.readHead(), time.Minute)
	})
	for m := range c.bin {
		if log := c.readAgentLog(m); strings.Contains(log, "replaced the manifest") {
			t.Errorf("%s has restarted a Pod:\n%s", m.Name, log)
		}
	}
}
