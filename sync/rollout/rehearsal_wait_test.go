package rollout_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	kubeletclient "github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

const slowFlag = "--v=9"

// loadedHost is a node whose temporary API servers need some time to become ready.
type loadedHost struct {
	*fakes.Kubelet
	node *waitingNode
}

func (h loadedHost) Get(ctx context.Context, address string) (int, error) {
	n := h.node
	for _, pod := range h.TakeTemporaryPods() {
		n.attempts++
		n.readyAt = time.Now().Add(n.currentStart)
		if strings.Contains(string(pod.Data), slowFlag) && (n.loadEndsAt.IsZero() || time.Now().Before(n.loadEndsAt)) {
			n.readyAt = time.Now().Add(n.nextStart)
		}
	}
	if time.Now().Before(n.readyAt) {
		return http.StatusInternalServerError, nil
	}
	return h.Kubelet.Get(ctx, address)
}

// overloadedKubelet fails one request, or kills each temporary API server.
type overloadedKubelet struct {
	temppod.Node
	countErr    error
	killsServer bool
}

func (k *overloadedKubelet) CountPods(ctx context.Context) (int, error) {
	if err := k.countErr; err != nil {
		k.countErr = nil
		return 0, err
	}
	return k.Node.CountPods(ctx)
}

func (k *overloadedKubelet) ExitedContainers(ctx context.Context, m render.Manifest) (map[string]kubeletclient.Exit, error) {
	exits, err := k.Node.ExitedContainers(ctx, m)
	if k.killsServer && len(exits) > 0 {
		exits["kube-apiserver"] = kubeletclient.Exit{Code: 137, Reason: "Error"}
	}
	return exits, err
}

// waitingNode is a control plane node with the default health deadline.
type waitingNode struct {
	*startTestNode
	// nextStart is the start time of an API server with slowFlag, and currentStart that of any other.
	currentStart, nextStart time.Duration
	// loadEndsAt, if set, is the time after which every API server needs only currentStart.
	loadEndsAt time.Time
	// attempts counts the temporary API servers.
	attempts int
	readyAt  time.Time
}

func runOnWaitingNode(t *testing.T, name string, test func(*waitingNode)) {
	t.Helper()
	runOnStartTestNode(t, name, func(base *startTestNode) {
		n := &waitingNode{startTestNode: base}
		n.rehearser.EtcdImage = "etcd:3.6.11"
		n.rehearser.Host = loadedHost{n.runtime, n}
		n.HealthTimeout = 5 * time.Minute
		n.rebuild()
		n.runtime.TakeTemporaryPods()
		test(n)
	})
}

// edit returns the confirmed revision with replacements in the manifest of one Pod.
func (n *waitingNode) edit(hash, pod string, replacements ...string) state.Revision {
	next := n.commit(hash)
	next.Manifests = nil
	for _, m := range n.confirmed.Manifests {
		if m.Name == pod {
			var err error
			m, err = render.Parse(m.File, []byte(strings.NewReplacer(replacements...).Replace(string(m.Data))))
			requireNoError(n.t, err)
		}
		next.Manifests = append(next.Manifests, m)
	}
	next.Digest = next.Manifests.Digest()
	if next.Digest == n.confirmed.Digest {
		n.t.Fatalf("%q changes nothing", replacements)
	}
	return next
}

func (n *waitingNode) addFlag(hash, flag string) state.Revision {
	return n.edit(hash, "kube-apiserver", "command: [kube-apiserver", "command: [kube-apiserver, "+flag)
}

// wantRehearsalWait applies a revision, and returns its wait.
func (n *waitingNode) wantRehearsalWait(next state.Revision, cause string) state.Wait {
	n.t.Helper()
	wait, ok := errors.AsType[*rollout.PreflightError](n.apply(next, lifecycle.Held))
	if !ok || wait.Check != lifecycle.CheckRehearsal || !strings.Contains(wait.Reason, cause) {
		n.t.Fatalf("got %v, want the wait for a rehearsal with %q", wait, cause)
	}
	if blocked := n.Store.State().Rejected; len(blocked) > 0 {
		n.t.Errorf("blocked = %v, want no blame", blocked)
	}
	n.wantReplaced()
	return wait.Wait
}

// exhaustShorterLimits lets a revision time out until its next attempt has the longest limit.
func (n *waitingNode) exhaustShorterLimits(next state.Revision) {
	n.t.Helper()
	for _, limit := range []string{"30s", "2m0s"} {
		wait := n.wantRehearsalWait(next, "no result after "+limit)
		if pause := time.Until(wait.RetryAt); pause > time.Minute/2 {
			n.t.Errorf("the longer attempt comes after %s", pause)
		}
		time.Sleep(time.Until(wait.RetryAt))
	}
}

func (n *waitingNode) wantUntested(want bool) {
	n.t.Helper()
	records := n.Store.State().Records
	if untested := records[len(records)-1].Untested; (len(untested) > 0) != want {
		n.t.Errorf("untested Pods in the history = %v, want some: %t", untested, want)
	}
}

func TestRollout_WaitsForAFinishedRehearsal(t *testing.T) {
	for cause, impairment := range map[string]fakes.Impairment{"MiB of memory": fakes.LowMemory, "110 Pods": fakes.Full} {
		runOnWaitingNode(t, "a lack of "+cause+" delays the commit without a slot, until it ends", func(n *waitingNode) {
			n.runtime.Impair(impairment, time.Minute)
			next := n.addFlag("c2", "--v=2")
			wait := n.wantRehearsalWait(next, cause)
			fleet := n.among()
			n.wantRehearsalWait(next, cause)
			fleet.were(n.t, "")
			time.Sleep(time.Until(wait.RetryAt))
			n.mustApply(next, lifecycle.Confirmed)
			n.wantUntested(false)
		})
	}
	runOnWaitingNode(t, "the lock of another process delays the commit, even once it is free for the start test", func(n *waitingNode) {
		lock, err := n.Dir.LockRehearsal()
		requireNoError(n.t, err)
		time.AfterFunc(45*time.Second, func() { n.rehearser.Release(lock) })
		n.wantRehearsalWait(n.addFlag("c2", "--v=2"), "another rehearsal is running")
	})
	runOnWaitingNode(t, "a single timeout of the runtime delays the commit", func(n *waitingNode) {
		n.rehearser.Node = &overloadedKubelet{Node: n.rehearser.Node, countErr: context.DeadlineExceeded}
		n.wantRehearsalWait(n.addFlag("c2", "--v=2"), "deadline exceeded")
	})
	runOnWaitingNode(t, "a server that is killed without a message delays the commit", func(n *waitingNode) {
		n.rehearser.Node = &overloadedKubelet{Node: n.rehearser.Node, killsServer: true}
		n.wantRehearsalWait(n.addFlag("c2", "--v=2"), "exited with code 137")
	})
	runOnWaitingNode(t, "a retry repeats the rehearsal at once", func(n *waitingNode) {
		n.runtime.Impair(fakes.LowMemory, time.Hour)
		next := n.addFlag("c2", "--v=2")
		for range 2 {
			n.wantRehearsalWait(next, "memory")
			_, err := n.Retry(nil)
			requireNoError(n.t, err)
		}
		n.runtime.Impair(fakes.LowMemory, 0)
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "the arguments are tested without memory for a server", func(n *waitingNode) {
		n.runtime.Impair(fakes.LowMemory, time.Hour)
		next := n.commit("c2", podEdit{name: "kube-apiserver", behavior: fakes.BehaviorBadFlag})
		n.mustApply(next, lifecycle.Refused, "rejected its arguments")
	})
	runOnWaitingNode(t, "nothing is tested without room for a Pod", func(n *waitingNode) {
		n.runtime.Impair(fakes.Full, time.Hour)
		n.wantRehearsalWait(n.commit("c2", podEdit{name: "kube-apiserver", behavior: fakes.BehaviorBadFlag}), "110 Pods")
		n.wantTemporaryPods(0)
	})
	runOnWaitingNode(t, "a preview predicts the wait", func(n *waitingNode) {
		n.runtime.Impair(fakes.LowMemory, time.Hour)
		for _, tt := range []struct {
			next  state.Revision
			waits bool
		}{{n.addFlag("c2", "--v=2"), true}, {n.edit("c3", "kube-apiserver", "image: ", "image: mirror/"), false}} {
			preview, err := n.Rehearse(n.t.Context(), tt.next)
			if err != nil || (preview.Objection != nil) != tt.waits {
				n.t.Errorf("Rehearse(%s) = %v, %v; want an objection: %t", tt.next.Commit, preview.Objection, err, tt.waits)
			}
		}
	})
	runOnWaitingNode(t, "a Pod that recovers during the rehearsal is no exemption", func(n *waitingNode) {
		n.nextStart = time.Minute
		recovery := time.Now().Add(10 * time.Second)
		n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			if time.Now().After(recovery) {
				return nil, nil
			}
			return map[string]string{"kube-apiserver.yaml": "it is not ready"}, nil
		}
		n.wantRehearsalWait(n.addFlag("c2", slowFlag), "no result after 30s")
	})
	runOnWaitingNode(t, "an unready moment during the wait is no exemption", func(n *waitingNode) {
		n.runtime.Impair(fakes.LowMemory, time.Hour)
		next := n.addFlag("c2", "--v=2")
		time.Sleep(time.Until(n.wantRehearsalWait(next, "memory").RetryAt))
		n.reportUnhealthy("kube-apiserver.yaml")
		n.wantRehearsalWait(next, "memory")
	})
}

func TestRollout_WaitsOnlyForAChangedProgram(t *testing.T) {
	const mount = "    volumeMounts: [{name: pki, mountPath: /pki}]\n    image: "
	const volume = "  volumes: [{name: pki, hostPath: {path: /pki}}]\n  containers:"
	for name, tt := range map[string]struct {
		pod          string
		replacements []string
		waits        bool
	}{
		"a variable":                {schedulerName, []string{"env: [", "env: [{name: A, value: b}, "}, true},
		"an argument":               {schedulerName, []string{"    image: ", "    args: [--v=2]\n    image: "}, true},
		"a mount":                   {schedulerName, []string{"    image: ", mount, "  containers:", volume}, true},
		"an unmounted volume":       {schedulerName, []string{"  containers:", volume}, false},
		"the image":                 {schedulerName, []string{"image: ", "image: mirror/"}, false},
		"a request":                 {schedulerName, []string{"    image: ", "    resources: {requests: {cpu: 1}}\n    image: "}, false},
		"a variable of another Pod": {balancerName, []string{"env: [", "env: [{name: A, value: b}, "}, false},
	} {
		runOnWaitingNode(t, name, func(n *waitingNode) {
			n.runtime.Impair(fakes.Full, time.Hour)
			next := n.edit("c2", tt.pod, tt.replacements...)
			if tt.waits {
				n.wantRehearsalWait(next, "110 Pods")
				return
			}
			n.mustApply(next, lifecycle.Confirmed)
			n.wantUntested(tt.pod == schedulerName)
		})
	}
}

func TestRollout_ProceedsWithoutAFinishedRehearsal(t *testing.T) {
	for name, exempt := range map[string]func(*waitingNode, *state.Revision){
		"it is alone":                    func(n *waitingNode, _ *state.Revision) { n.IsAlone = alwaysAlone },
		"a peer has confirmed it":        func(n *waitingNode, _ *state.Revision) { n.HasConfirmingPeer = true },
		"the Pod has begun to fail":      func(n *waitingNode, _ *state.Revision) { n.markFailing(schedulerName + ".yaml") },
		"the API server has failed":      func(n *waitingNode, _ *state.Revision) { n.markFailing("kube-apiserver.yaml") },
		"an operator has rolled back to": func(_ *waitingNode, next *state.Revision) { next.Source = state.SourceOperator },
	} {
		runOnWaitingNode(t, "a waiting commit proceeds if "+name, func(n *waitingNode) {
			n.runtime.Impair(fakes.Full, time.Hour)
			next := n.commit("c2", podEdit{name: schedulerName})
			n.markFailing(balancerName + ".yaml") // The commit leaves that Pod alone.
			n.wantRehearsalWait(next, "110 Pods")
			exempt(n, &next)
			n.mustApply(next, lifecycle.Confirmed)
			n.wantUntested(next.Source == state.SourceGit)
		})
	}
	runOnWaitingNode(t, "the printed override ends the wait", func(n *waitingNode) {
		n.runtime.Impair(fakes.LowMemory, time.Hour)
		next := n.addFlag("c2", "--v=2")
		next.Overrides = parsePrintedOverride(n.t, errors.New(n.wantRehearsalWait(next, "memory").Reason))
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(true)

		n.confirmed = next
		untestable := n.commit("c2", podEdit{name: balancerName})
		untestable.Overrides = next.Overrides
		n.mustApply(untestable, lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "the change of an unhealthy Pod gets only the usual limit", func(n *waitingNode) {
		n.nextStart = time.Hour
		n.exhaustShorterLimits(n.addFlag("c2", slowFlag))
		n.reportUnhealthy("kube-apiserver.yaml")
		started := time.Now()
		n.mustApply(n.addFlag("c3", slowFlag+", --profiling"), lifecycle.Confirmed)
		n.wantUntested(true)
		if elapsed := time.Since(started); elapsed > time.Minute {
			n.t.Errorf("the repair took %s of virtual time", elapsed)
		}
	})
	runOnWaitingNode(t, "a return does not wait", func(n *waitingNode) {
		n.mustApply(n.addFlag("c2", "--v=2"), lifecycle.Confirmed)
		n.runtime.Impair(fakes.LowMemory, time.Hour)
		n.mustApply(n.commit("c3"), lifecycle.Confirmed)
		n.wantUntested(true)
		n.mustApply(n.commit("c4", podEdit{name: balancerName}), lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "a program that is new to the node does not wait", func(n *waitingNode) {
		n.runtime.Impair(fakes.Full, time.Hour)
		n.mustApply(n.commit("c2", podEdit{name: "kube-controller-manager"}), lifecycle.Confirmed)
	})
	runOnWaitingNode(t, "the check command of another Pod may time out", func(n *waitingNode) {
		n.confirmed = n.addFlag("c2", "--v=2")
		next := n.edit("c2", balancerName, "namespace: kube-system", "namespace: kube-system, annotations: {perch/check-command: etcd}")
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(true)
	})
	runOnWaitingNode(t, "a rollback with the override is not marked, because none is rehearsed", func(n *waitingNode) {
		next := n.addFlag("c2", "--v=2")
		next.Source = state.SourceOperator
		next.Overrides = []nodeselect.Override{guard.Rehearsal.OverrideFor(next.ContentID)}
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "no wait can cure an init container", func(n *waitingNode) {
		n.mustApply(n.edit("c2", schedulerName,
			"  containers:", "  initContainers: [{name: i, image: 'i:1'}]\n  containers:", "env: [", "env: [{name: A}, ",
		), lifecycle.Confirmed)
		n.wantUntested(true)
	})
}

func TestRollout_RepeatsATimeoutWithMoreTime(t *testing.T) {
	runOnWaitingNode(t, "a slow node finishes, starts with more time, and forgets that once it is fast", func(n *waitingNode) {
		n.currentStart = 50 * time.Second
		next := n.addFlag("c2", "--v=2")
		time.Sleep(time.Until(n.wantRehearsalWait(next, "no result after 30s").RetryAt))
		n.mustApply(next, lifecycle.Confirmed)
		n.mustApply(n.addFlag("c3", "--v=3"), lifecycle.Confirmed)
		n.wantUntested(false)

		n.currentStart = 0
		n.mustApply(n.addFlag("c4", "--v=4"), lifecycle.Confirmed)
		n.replaced = nil
		n.nextStart = time.Hour
		n.wantRehearsalWait(n.addFlag("c5", slowFlag), "no result after 30s")
	})
	runOnWaitingNode(t, "a rehearsal that starts no server does not shorten the limit", func(n *waitingNode) {
		n.currentStart = 50 * time.Second
		next := n.addFlag("c2", "--v=2")
		time.Sleep(time.Until(n.wantRehearsalWait(next, "no result after 30s").RetryAt))
		n.mustApply(next, lifecycle.Confirmed)
		n.confirmed = next
		n.confirmed = n.commit("c3", podEdit{name: schedulerName})
		n.mustApply(n.confirmed, lifecycle.Confirmed)
		withInit := n.edit("c4", "kube-apiserver", "  containers:", "  initContainers: [{name: i, image: 'i:1'}]\n  containers:")
		n.mustApply(withInit, lifecycle.Confirmed)
		n.mustApply(n.addFlag("c5", "--v=5"), lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "a node that goes alone is not refused for a timeout", func(n *waitingNode) {
		n.nextStart = time.Hour
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		n.IsAlone = alwaysAlone
		n.mustApply(next, lifecycle.Confirmed)
	})
	runOnWaitingNode(t, "a timeout of only the new manifests is refused, until the override", func(n *waitingNode) {
		n.currentStart = 90 * time.Second
		n.nextStart = time.Hour
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		err := n.apply(next, lifecycle.Refused)
		wantErrorText(n.t, err, "no result after 5m0s")
		wantErrorText(n.t, err, "the current manifests need only 1m30s")
		next.Overrides = parsePrintedOverride(n.t, err)
		n.mustApply(next, lifecycle.Confirmed)
	})
	runOnWaitingNode(t, "a load that ends just before the comparison gets no good commit refused", func(n *waitingNode) {
		n.nextStart = time.Hour
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		n.loadEndsAt = time.Now().Add(4 * time.Minute)
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "new manifests that finish just within the longest limit pass", func(n *waitingNode) {
		n.nextStart = 290 * time.Second
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(false)
	})
	runOnWaitingNode(t, "the commit keeps waiting if the current manifests are slow too", func(n *waitingNode) {
		n.currentStart = 110 * time.Second
		n.nextStart = time.Hour
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		if wait := n.wantRehearsalWait(next, "no result after 5m0s"); time.Until(wait.RetryAt) < 4*time.Minute {
			n.t.Errorf("the next attempt takes the slot after only %s", time.Until(wait.RetryAt))
		}
	})
	runOnWaitingNode(t, "the commit proceeds if both have timed out at the longest limit", func(n *waitingNode) {
		n.currentStart = time.Hour
		n.nextStart = time.Hour
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(true)
		if n.attempts != 4 {
			n.t.Errorf("%d temporary API servers have started, want three new ones and the current one", n.attempts)
		}
	})
	runOnWaitingNode(t, "a server that may need its sidecar is not refused", func(n *waitingNode) {
		n.nextStart = time.Hour
		next := n.edit("c2", "kube-apiserver", "command: [kube-apiserver", "command: [kube-apiserver, "+slowFlag,
			"  containers:", "  containers:\n  - {name: kms, image: 'kms:1'}")
		n.exhaustShorterLimits(next)
		n.mustApply(next, lifecycle.Confirmed)
		n.wantUntested(true)
	})
	runOnWaitingNode(t, "a commit that a peer has confirmed is not refused for a timeout", func(n *waitingNode) {
		n.nextStart = time.Hour
		next := n.addFlag("c2", slowFlag)
		n.exhaustShorterLimits(next)
		n.HasConfirmingPeer = true
		n.mustApply(next, lifecycle.Confirmed)
	})
}
