//go:build e2efleet

package multinode

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestAFleet is the life of three nodes that use rollout slots.
func TestAFleet(t *testing.T) {
	w := newWorld(t, "rollout: {groups: [{name: control-plane, nodeNames: [\"cp-*\"], maxUnavailable: 1}]}\n")
	w.run("one push upgrades all", w.onePush)
	w.run("a bad commit stops at the first node", w.badCommit)
	w.run("without a kubeconfig", w.withoutKubeconfig)
	w.run("all are told to go back at once", w.allGoBack)
	w.run("a member of etcd is down", w.memberIsDown)
	w.run("there is no API server", w.noAPI)
	w.run("the holder of the slot is deleted", w.holderIsDeleted)
}

// run is one part of the story. The next one starts only from a fleet that is healthy.
func (w *world) run(name string, part func(*testing.T)) {
	parent := w.t
	defer func() { w.t = parent }()
	if !parent.Run(name, func(t *testing.T) {
		w.t = t
		part(t)
	}) {
		parent.Fatalf("%s:\n%s", name, w.logs())
	}
}

// onePush upgrades etcd and the API server of three nodes with one push: never two at once, quorum never lost, and every write that was
// acknowledged is there.
func (w *world) onePush(t *testing.T) {
	o := w.Observe()
	time.Sleep(3 * time.Second)
	w.git.Edit("etcd", node.Etcd36, node.Etcd37)
	w.git.Edit("kube-apiserver", node.FormerKubernetes, node.KubernetesVersion)
	began := time.Now()
	w.commit = w.git.Push("etcd 3.7 and the newest API server")
	w.awaitAll(w.commit, 10*time.Minute)
	w.Say("from the push to the last of three nodes: %.0f s", time.Since(began).Seconds())
	o.Stop(t)
	w.oneByOne(o)
	w.checkNoPodHasFailed(t)
	for _, m := range w.Nodes {
		if len(o.Changes.Of(m.Name, cluster.Changing)) == 0 {
			t.Errorf("the observers saw no change on %s, so they would not notice two at once", m.Name)
		}
		if n := strings.Count(w.agentLog(m), "acquired rollout slot"); n != 1 {
			t.Errorf("%s held the slot %d times", m.Name, n)
		}
		// A check that is skipped or has no verdict would extend this message.
		if !strings.Contains(w.agentLog(m), "rehearsal passed: etcd accepted its arguments \n") {
			t.Errorf("the new member of %s has not passed all of its checks", m.Name)
		}
	}
}

// oneByOne fails the test if two nodes changed at the same time.
func (w *world) oneByOne(o *cluster.Observers) { w.t.Helper(); w.neverTwo(o, cluster.Changing) }

// neverTwo fails the test if something was so with two nodes at the same time, or with two members of etcd.
func (w *world) neverTwo(o *cluster.Observers, is cluster.Kind) {
	w.t.Helper()
	if together := o.Changes.Together(is); len(together) > 0 {
		w.t.Errorf("two changed at once: %s", together)
	}
	if o.Quorum.Fewest() < 2 {
		w.t.Errorf("%d etcd members were up at the worst", o.Quorum.Fewest())
	}
}
