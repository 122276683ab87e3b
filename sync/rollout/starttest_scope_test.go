package rollout_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// initializingKubelet has not reached its API server since it started.
type initializingKubelet struct{ pollingKubelet }

func (initializingKubelet) CheckReachable(context.Context, render.Manifests) error {
	return health.ErrKubeletInitializing
}

func TestRollout_NeedsNoStartTestOnAKubeletThatAnOverrideAccepts(t *testing.T) {
	for _, pod := range []string{balancerName, "kube-apiserver"} {
		runOnStartTestNode(t, "the commit changes "+pod, func(n *startTestNode) {
			n.rehearser.Node = initializingKubelet{pollingKubelet{n.runtime}}
			n.answers = func(context.Context) error { return health.ErrKubeletInitializing }
			next := n.commit("c2", podEdit{name: pod})
			next.Overrides = parsePrintedOverrides(n.t, n.apply(next, lifecycle.Refused))
			n.mustApply(next, lifecycle.Confirmed)
		})
	}
}

func TestRestart_OmitsAPodWhoseStartTestFails(t *testing.T) {
	renewal := rollout.Restart{
		Pods:    []string{"kube-system/" + schedulerName, "kube-system/" + balancerName},
		Trigger: state.Trigger{Kind: state.TriggerCertificates},
	}
	all := renewal
	all.Pods = append([]string{"kube-system/kube-apiserver"}, renewal.Pods...)
	breakScheduler := func(n *startTestNode) {
		n.runtime.CannotCreate = func(c corev1.Container) bool { return slices.Contains(c.Command, schedulerName) }
	}
	runOnStartTestNode(t, "at once if another Pod has started", func(n *startTestNode) {
		breakScheduler(n)
		_ = n.restartPods(all, lifecycle.Confirmed)
		n.wantReplaced(balancerName) // The scheduler would exit without its API server.
	})
	runOnStartTestNode(t, "otherwise once the node has started a container", func(n *startTestNode) {
		breakScheduler(n)
		_ = n.restartPods(renewal, lifecycle.Held)
		time.Sleep(startTestPause)
		_ = n.restartPods(renewal, lifecycle.Confirmed)
		n.wantReplaced(balancerName)
	})
	runOnStartTestNode(t, "unless the failure concerns the whole node", func(n *startTestNode) {
		// Another process takes the lock after the start test of the API server.
		n.disturbStartTests(func() {}, sync.OnceFunc(func() {
			lock, err := n.Dir.LockRehearsal()
			requireNoError(n.t, err)
			n.t.Cleanup(func() { n.rehearser.Release(lock) })
		}))
		n.wantWait(n.restartPods(all, lifecycle.Held), "could not start")
	})
	for name, test := range map[string]struct {
		restart rollout.Restart
		prepare func(*startTestNode)
	}{
		"unless it is the only one": {rollout.Restart{Pods: renewal.Pods[:1], Trigger: renewal.Trigger}, breakScheduler},
		"unless an operator has asked for it": {
			rollout.Restart{Pods: all.Pods, Trigger: state.Trigger{Kind: state.TriggerRestart}}, breakScheduler,
		},
		"unless no Pod starts": {all, func(n *startTestNode) { n.runtime.WithholdSandboxes(time.Hour) }},
	} {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			test.prepare(n)
			for range 3 {
				n.wantWait(n.restartPods(test.restart, lifecycle.Held), "could not start")
				time.Sleep(startTestPause)
			}
		})
	}
}
