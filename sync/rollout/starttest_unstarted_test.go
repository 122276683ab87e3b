package rollout_test

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
)

// disturbedRehearser calls before and after around each start test.
type disturbedRehearser struct {
	*rehearsal.Rehearser
	before, after func()
}

func (r disturbedRehearser) RunStartTest(
	ctx context.Context, installed render.Manifests, suspect string,
) (rehearsal.StartTest, error) {
	r.before()
	defer r.after()
	return r.Rehearser.RunStartTest(ctx, installed, suspect)
}

func (n *startTestNode) disturbStartTests(before, after func()) {
	n.Rehearser = disturbedRehearser{n.rehearser, before, after}
	n.rebuild()
}

// unreadyHost is a host on which no temporary API server becomes ready.
type unreadyHost struct{ *fakes.Kubelet }

func (unreadyHost) Get(context.Context, string) (int, error) {
	return http.StatusInternalServerError, nil
}

func TestRollout_RunsNoNeedlessStartTest(t *testing.T) {
	runOnStartTestNode(t, "another Pod has failed its rehearsal", func(n *startTestNode) {
		n.breakInstalledContainers()
		n.runtime.PodNetworkDelay = 5 * time.Second // The scheduler's error comes first.
		next := n.commit("c2",
			podEdit{name: schedulerName, behavior: fakes.BehaviorBadContainer},
			podEdit{name: "kube-apiserver", behavior: fakes.BehaviorBadFlag, usesPodNetwork: true})
		n.mustApply(next, lifecycle.Refused, "rejected its arguments")
		n.wantTemporaryPods(2)
	})
	runOnStartTestNode(t, "a container has run in an inconclusive rehearsal", func(n *startTestNode) {
		n.rehearser.EtcdImage = "etcd:3.6.11"
		n.rehearser.Host = unreadyHost{n.runtime}
		n.HasConfirmingPeer = true
		n.mustApply(n.commit("c2", podEdit{name: "kube-apiserver"}), lifecycle.Confirmed)
		n.wantTemporaryPods(1)
		if last := n.Store.State().Rehearsal; last == nil || len(last.Inconclusive) != 1 {
			n.t.Errorf("rehearsal = %+v, want an inconclusive one", last)
		}
	})
	runOnStartTestNode(t, "a start test has just ended the wait", func(n *startTestNode) {
		next := n.commit("c2", podEdit{name: schedulerName})
		n.runtime.WithholdSandboxes(time.Hour)
		n.mustApply(next, lifecycle.Held)
		time.Sleep(time.Hour)
		n.runtime.TakeTemporaryPods()
		n.runtime.SandboxDelay = 40 * time.Second // This suffices for a start test, but not for a rehearsal.
		n.HasConfirmingPeer = true
		n.mustApply(next, lifecycle.Confirmed)
		n.wantTemporaryPods(2)
	})
	runOnStartTestNode(t, "a node without a start test does not wait for the lock of another process", func(n *startTestNode) {
		moved := n.commit("c2",
			podEdit{name: "kube-apiserver", usesPodNetwork: true}, podEdit{name: schedulerName, usesPodNetwork: true})
		moved.Overrides = []nodeselect.Override{guard.Rehearsal.OverrideFor(moved.ContentID)}
		n.mustApply(moved, lifecycle.Confirmed)
		n.confirmed = moved
		lock, err := n.Dir.LockRehearsal()
		requireNoError(n.t, err)
		defer n.rehearser.Release(lock)
		n.mustApply(n.commit("c3", podEdit{name: balancerName}), lifecycle.Confirmed)
	})
}

func TestRollout_WarnsIfItProceedsWithoutEvidence(t *testing.T) {
	for name, isFull := range map[string]bool{"no start test has room": true, "a start test runs": false} {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			var log bytes.Buffer
			n.Log.(*logrus.Logger).SetOutput(&log)
			if isFull {
				n.runtime.Impair(fakes.Full, time.Hour)
			}
			n.mustApply(n.commit("c2", podEdit{name: balancerName}), lifecycle.Confirmed)
			if hasWarned := strings.Contains(log.String(), "no start test could show"); hasWarned != isFull {
				n.t.Errorf("the log has the warning = %t, want %t:\n%s", hasWarned, isFull, &log)
			}
		})
	}
}

func TestRollout_RunsTheStartTestLastIfTheRehearsalHadNoPod(t *testing.T) {
	runOnStartTestNode(t, "the runtime fails after the rehearsal", func(n *startTestNode) {
		n.runtime.Impair(fakes.Full, time.Hour)
		n.HasConfirmingPeer = true
		options := n.options()
		options.Caller = warnedCaller{onWarning: func() {
			n.runtime.Impair(fakes.Full, 0)
			n.runtime.WithholdSandboxes(time.Hour)
		}}
		_, err := n.Rollout.Apply(n.t.Context(), n.commit("c2", podEdit{name: schedulerName}), options)
		n.wantWait(err, "no sandbox")
	})
}

func TestRollout_BlamesNoManifestAfterADisturbedStartTest(t *testing.T) {
	runOnStartTestNode(t, "the node is full only during the start test", func(n *startTestNode) {
		n.disturbStartTests(
			func() { n.runtime.Impair(fakes.Full, time.Hour) },
			func() { n.runtime.Impair(fakes.Full, 0) })
		n.mustApply(n.commit("c2", podEdit{name: schedulerName, behavior: fakes.BehaviorBadContainer}), lifecycle.Confirmed)
		n.wantTemporaryPods(1)
	})
	runOnStartTestNode(t, "the result of the start test cannot be saved", func(n *startTestNode) {
		n.runtime.WithholdSandboxes(time.Hour)
		n.mustApply(n.commit("c2", podEdit{name: balancerName}), lifecycle.Held)
		time.Sleep(time.Hour)
		n.runtime.TakeTemporaryPods()
		moved := filepath.Join(n.t.TempDir(), "state")
		n.disturbStartTests(func() {}, func() { requireNoError(n.t, os.Rename(n.state, moved)) })
		// A commit that only adds a Pod does not repeat the failed start test before its rehearsal.
		next := n.commit("c3", podEdit{name: "kube-controller-manager", behavior: fakes.BehaviorBadContainer})
		n.mustApply(next, lifecycle.Failed, "no such file or directory")
		n.wantTemporaryPods(3) // The verdict is stored after the second rehearsal.
	})
}
