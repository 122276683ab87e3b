//go:build e2efleet

package multinode

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
	"github.com/perch-gitops/perch/test/framework/released"
)

// pollsTime is long enough for each agent to poll Git, and to ask the cluster, several times.
const pollsTime = 15 * time.Second

// mixedFleet is a fleet in which one node runs the last release. Most of its commits change the scheduler, which restarts quickly.
type mixedFleet struct {
	*world
	// verbosity is the scheduler's log level in the newest commit.
	verbosity int
}

func TestFleet_WorksBesideTheLastRelease(t *testing.T) {
	releasedPerch := released.BuildBinary(t)
	const rollout = "rollout: {groups: [{name: control-plane, nodeNames: [\"cp-*\"], maxUnavailable: 1}]}\n"
	f := &mixedFleet{world: newWorld(t, rollout)}
	current, older := f.Nodes[0], f.Nodes[1]

	f.run("going back to the last release restarts no Pod", func(t *testing.T) { f.switchAgent(t, older, releasedPerch) })
	f.run("the last release holds a barrier", func(t *testing.T) { f.holdBarrier(t, older) })
	f.run("the last release waits at a barrier", func(t *testing.T) { f.holdBarrier(t, current) })
	f.run("the last release obeys a block", func(t *testing.T) { f.stopBadCommit(t, current) })
	f.run("the last release blocks a bad commit", func(t *testing.T) { f.stopBadCommit(t, older) })
	f.run("both releases keep the quorum in a change of etcd and its rollback", f.allGoBack)
	f.run("the upgrade restarts no Pod", func(t *testing.T) { f.switchAgent(t, older, perch) })
}

// switchAgent gives a node another build of perch, and checks that its first sync leaves all containers alone.
func (f *mixedFleet) switchAgent(t *testing.T, m *cluster.Member, program string) {
	ctx := limit(t, 5*time.Minute)
	before := f.describeContainers(ctx)
	// The last release does not know this setting. After the upgrade, the node must follow its URL without it.
	config, err := os.ReadFile(m.Agent().Config)
	if err != nil {
		t.Fatal(err)
	}
	config = []byte(strings.Replace(string(config), cluster.InsecureHTTPSetting, "", 1))
	if err := errors.Join(os.WriteFile(m.Agent().Config, config, 0o600), m.Agent().SwitchProgram(program)); err != nil {
		t.Fatal(err)
	}
	var build struct{ Version string }
	if err := json.Unmarshal([]byte(f.runPerch(t, m, "version", "-o", "json")), &build); err != nil {
		t.Fatal(err)
	}
	if isReleased := build.Version == released.Version; isReleased == (program == perch) {
		t.Fatalf("%s has the version %s", program, build.Version)
	}
	f.await(time.Minute, m.Name+" publishes the version "+build.Version, func() bool {
		return f.readAnnotation(m, "perch/agent-version") == build.Version
	})
	f.runPerch(t, m, "sync", "--wait")
	time.Sleep(pollsTime)
	if after := f.describeContainers(ctx); after != before || !m.Runs(f.commit) {
		t.Errorf("%s runs its commit: %t; the containers were\n%s\nand are\n%s", m.Name, m.Runs(f.commit), before, after)
	}
}

// holdBarrier pushes a step and a barrier while one node is held. The others must wait until it has run the step.
func (f *mixedFleet) holdBarrier(t *testing.T, held *cluster.Member) {
	o := f.Observe()
	f.runPerch(t, held, "hold", "--reason", "test")
	step := f.pushChange("Prepare")
	barrier := f.pushChange("Take a step\n\nBarrier: true")

	others := f.listOthers(held)
	for _, m := range others {
		f.await(4*time.Minute, m.Name+" runs the step, and waits at the barrier for "+held.Name, func() bool {
			return m.Runs(step) && f.readAnnotation(m, "perch/waits") == "barrier"
		})
	}
	time.Sleep(pollsTime)
	for _, m := range others {
		if !m.Runs(step) {
			t.Fatalf("%s has passed the barrier, although %s has not run the step", m.Name, held.Name)
		}
	}

	f.runPerch(t, held, "release")
	f.commit = barrier
	f.awaitAll(barrier, 5*time.Minute)
	if history := f.runPerch(t, held, "history", "-o", "json"); !strings.Contains(history, step) {
		t.Errorf("%s has skipped the step %.12s:\n%s", held.Name, step, history)
	}
	o.Stop(t)
	f.oneByOne(o)
}

// stopBadCommit lets one node meet a scheduler that crashes. The others must not try it, and all must take its revert.
func (f *mixedFleet) stopBadCommit(t *testing.T, first *cluster.Member) {
	ctx := limit(t, 10*time.Minute)
	others := f.listOthers(first)
	before := f.describeContainersOf(ctx, others...)
	for _, m := range others {
		f.runPerch(t, m, "hold", "--reason", "test")
	}
	// The missing file has another name each time, or the node that has blocked the last revision would refuse this one.
	f.git.AddFlag("kube-scheduler", node.CrashingSchedulerFlag+"-"+first.Name)
	bad := f.git.Push("Break the scheduler")
	f.await(2*time.Minute, first.Name+" holds the slot", func() bool { return f.holder() == first.Name })
	for _, m := range others {
		f.runPerch(t, m, "release")
	}

	f.await(6*time.Minute, first.Name+" has rolled back and blocked the commit", func() bool {
		return first.Runs(f.commit) && f.label(first.Name, "perch/condemned") == bad && f.holder() == ""
	})
	refusal := fmt.Sprintf("commit %.12s was rolled back on node %s", bad, first.Name)
	for _, m := range others {
		f.await(2*time.Minute, m.Name+" refuses it", func() bool { return strings.Contains(f.agentLog(m), refusal) })
	}
	time.Sleep(pollsTime)

	f.git.Git("revert", "--no-commit", bad)
	f.commit = f.git.Push("Revert the scheduler")
	f.awaitAll(f.commit, 3*time.Minute)
	if after := f.describeContainersOf(ctx, others...); after != before {
		t.Errorf("the containers of the other nodes were\n%s\nand are\n%s", before, after)
	}
}

func (f *mixedFleet) pushChange(message string) string {
	f.verbosity++
	flag := fmt.Sprintf("--v=%d", f.verbosity)
	if f.verbosity == 1 {
		f.git.AddFlag("kube-scheduler", flag)
	} else {
		f.git.Edit("kube-scheduler", fmt.Sprintf("--v=%d", f.verbosity-1), flag)
	}
	return f.git.Push(message)
}

func (f *mixedFleet) listOthers(except *cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(f.Nodes[:]), func(m *cluster.Member) bool { return m == except })
}

// runPerch runs a command of the node's own build of perch, which must succeed.
func (f *mixedFleet) runPerch(t *testing.T, m *cluster.Member, args ...string) string {
	t.Helper()
	output, err := m.Do(limit(t, 2*time.Minute), m.Agent().Command(args...)...)
	if err != nil {
		t.Fatalf("perch %s on %s: %v\n%s", strings.Join(args, " "), m.Name, err, output)
	}
	return output
}

// readAnnotation returns an empty string if the API server does not respond.
func (f *mixedFleet) readAnnotation(m *cluster.Member, key string) string {
	var n corev1.Node
	if f.Do(limit(f.t, 10*time.Second), http.MethodGet, "/api/v1/nodes/"+m.Name, nil, &n) != nil {
		return ""
	}
	return n.Annotations[key]
}
