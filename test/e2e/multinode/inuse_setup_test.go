//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// rolloutTimeout limits the rollout of one commit to three nodes with the default soak.
const rolloutTimeout = 10 * time.Minute

// clusterInUse is a cluster with a virtual address, a webhook and workloads, which was adopted with the README's commands.
type clusterInUse struct{ *adoption }

// newClusterInUse starts such a cluster. Each node also runs the given static Pods, by file name.
func newClusterInUse(ctx context.Context, t *testing.T, morePods map[string]string) clusterInUse {
	t.Helper()
	c := clusterInUse{newAdoptionWith(ctx, t, cluster.Options{InUse: true})}
	for _, m := range c.Nodes {
		for file, manifest := range morePods {
			if err := m.WriteManifest(file, []byte(manifest)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.StartWorkloads(ctx); err != nil {
		t.Fatal(err)
	}
	c.Say("the cluster is in use")
	commands := readAdoptionCommands(t)
	c.runOnLaptop(ctx, ".", commands[0])
	for _, m := range c.Nodes {
		c.runOnNode(ctx, m, commands[1], "No Pod was restarted.", "PASS  endpoint")
	}
	c.awaitCommit(ctx, c.readHead(), time.Minute)
	return c
}

// push runs commands in the operator's clone, pushes their result, and returns the commit. The nodes poll at once.
func (c clusterInUse) push(ctx context.Context, subject, commands string) string {
	c.t.Helper()
	c.runOnLaptop(ctx, "fleet", fmt.Sprintf("%s\ngit add -A && git commit -qm %q && %s", commands, subject, pushCommand))
	for _, m := range c.Nodes {
		c.await(time.Minute, m.Name+" polls", func() bool { // An agent may be starting.
			_, err := c.tryOnNode(ctx, m, "perch sync")
			return err == nil
		})
	}
	return c.readHead()
}

// revert pushes a git revert of commits, and waits until all nodes run it.
func (c clusterInUse) revert(ctx context.Context, commits ...string) {
	c.t.Helper()
	c.awaitCommit(ctx, c.push(ctx, "Revert", "git revert -n "+strings.Join(commits, " ")), rolloutTimeout)
}

// moveLoadBalancerToGit replaces the imported Pods, which mount their configuration from the host, with the example.
func (c clusterInUse) moveLoadBalancerToGit(ctx context.Context) {
	c.t.Helper()
	files, err := c.ReadLoadBalancerExample()
	if err != nil {
		c.t.Fatal(err)
	}
	dir := filepath.Join(c.laptop, "fleet", "load-balancer")
	if err := os.Mkdir(dir, 0o700); err != nil {
		c.t.Fatal(err)
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	c.measureOutage(ctx, "replacing haproxy and keepalived", func() {
		c.awaitCommit(ctx, c.push(ctx, "Configure the load balancer in Git", `git rm -q base/haproxy.yaml base/keepalived.yaml
sed -i '/^- keepalived.yaml/d; s|^- haproxy.yaml|- ../load-balancer|' base/kustomization.yaml`), rolloutTimeout)
	})
}

// measureOutage prints the longest time for which the endpoint gave no answer during an operation.
func (c clusterInUse) measureOutage(ctx context.Context, name string, operation func()) {
	c.t.Helper()
	stop := c.MeasureOutage(ctx)
	defer func() { c.Say("OUTAGE of the endpoint, %s: %.1f s", name, stop().Seconds()) }()
	operation()
}

// nodeStatus holds the fields of perch status that these tests read.
type nodeStatus struct {
	Confirmed          struct{ Commit string }
	InFlight           *struct{ To struct{ Commit string } }
	Rejected, Deferred []rejection
	LastSync           struct {
		Outcome, Error string
		Warnings       []struct{ Kind, Message string }
	}
}

type rejection struct{ Commit, Reason string }

func (s nodeStatus) hasWarning(kind string) bool {
	return slices.ContainsFunc(s.LastSync.Warnings, func(w struct{ Kind, Message string }) bool { return w.Kind == kind })
}

func (c clusterInUse) readStatus(ctx context.Context, m *cluster.Member) (status nodeStatus) {
	c.t.Helper()
	output, err := c.tryOnNode(ctx, m, "perch status -o json 2>/dev/null || true") // The exit code describes the node.
	if err == nil {
		err = json.Unmarshal([]byte(output), &status)
	}
	if err != nil {
		c.t.Fatalf("perch status on %s: %v\n%s", m.Name, err, output)
	}
	return status
}

// countNodesRunning asks the nodes themselves, so it needs no endpoint.
func (c clusterInUse) countNodesRunning(ctx context.Context, commit string) (count int) {
	for _, m := range c.Nodes {
		if status := c.readStatus(ctx, m); status.InFlight == nil && status.Confirmed.Commit == commit {
			count++
		}
	}
	return count
}

// awaitStatus returns the first node whose status fulfills a condition.
func (c clusterInUse) awaitStatus(ctx context.Context, what string, condition func(nodeStatus) bool) (found *cluster.Member) {
	c.t.Helper()
	c.await(rolloutTimeout, what, func() bool {
		time.Sleep(2 * time.Second)
		i := slices.IndexFunc(c.Nodes[:], func(m *cluster.Member) bool { return condition(c.readStatus(ctx, m)) })
		if i >= 0 {
			found = c.Nodes[i]
		}
		return i >= 0
	})
	return found
}

// awaitRollback returns the node that has rolled back a commit for a reason that contains the given text.
func (c clusterInUse) awaitRollback(ctx context.Context, commit, reason string) *cluster.Member {
	c.t.Helper()
	m := c.awaitStatus(ctx, "a node has rolled back", func(s nodeStatus) bool {
		return s.InFlight == nil && slices.ContainsFunc(slices.Concat(s.Rejected, s.Deferred), func(r rejection) bool { return r.Commit == commit })
	})
	c.runOnNode(ctx, m, "perch status | cat || true", reason)
	return m
}

// checkServiceWasReachable fails the test if the client Pod has ever failed to resolve or to reach its Service.
func (c clusterInUse) checkServiceWasReachable() {
	c.t.Helper()
	countAnswers := func() cluster.ServiceRequests {
		requests, err := c.ReadServiceRequests()
		if err != nil {
			c.t.Fatal(err)
		}
		return requests
	}
	requests := countAnswers()
	c.await(time.Minute, "the client Pod is still working", func() bool { return countAnswers().Answered > requests.Answered })
	c.Say("the client Pod has reached its Service %d times, and failed %d times", requests.Answered, len(requests.Failures))
	if len(requests.Failures) > 0 {
		c.t.Errorf("requests to the Service have failed:\n%s", strings.Join(requests.Failures, ""))
	}
}
