package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

const (
	schedulerName = "kube-scheduler"
	balancerName  = "haproxy"
	// startTestPause is the time between two attempts of a start test.
	startTestPause = 2 * time.Minute
)

// startTestNode has an API server, a scheduler and a load balancer without a rehearsal, all on the host's network.
type startTestNode struct {
	*restartMachine
	runtime   *fakes.Kubelet
	rehearser *rehearsal.Rehearser
}

// podEdit describes a new version of a Pod.
type podEdit struct {
	name, behavior string
	usesPodNetwork bool
}

func runOnStartTestNode(t *testing.T, name string, test func(*startTestNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := &startTestNode{restartMachine: &restartMachine{machine: newMachine(t)}}
		n.runtime = fakes.NewKubelet(n.dir)
		n.rehearser = &rehearsal.Rehearser{Runner: temppod.Runner{
			Dir: n.Dir, Node: pollingKubelet{n.runtime}, Host: n.runtime, Log: n.Log, MaxPods: fakes.MaxPods,
			RealVolumes: volumes.New(t.TempDir()), VolumesDir: filepath.Join(t.TempDir(), "volumes"), Heartbeat: func() {},
		}}
		n.Rehearser = n.rehearser
		n.rebuild()
		n.confirmed = n.commit("c1", podEdit{name: "kube-apiserver"}, podEdit{name: schedulerName}, podEdit{name: balancerName})
		n.mustApply(n.confirmed, lifecycle.Confirmed)
		n.recordReplacements()
		test(n)
	})
}

// commit returns the confirmed revision with new versions of some Pods.
func (n *startTestNode) commit(hash string, edits ...podEdit) state.Revision {
	next := revision(hash)
	for _, edit := range edits {
		manifest, err := render.Parse(edit.name+".yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: kube-system}
spec:
  hostNetwork: %[2]t
  containers:
  - name: main
    image: %[1]s:v1.37.2
    command: [%[1]s]
    env: [{name: %[3]s, value: %[4]q}, {name: COMMIT, value: %[5]s}]
`, edit.name, !edit.usesPodNetwork, fakes.BehaviorVariable, edit.behavior, hash))
		if err != nil {
			n.t.Fatal(err)
		}
		next.Manifests = append(next.Manifests, manifest)
	}
	next.Manifests = manifestset.Union(next.Manifests, n.confirmed.Manifests)
	next.Digest = next.Manifests.Digest()
	next.ContentID = "0123456789" + hash
	return next
}

func (n *startTestNode) wantTemporaryPods(want int) {
	n.t.Helper()
	rehearsingMachine{n.machine, n.runtime}.requireRehearsals(want)
}

// wantWait checks that an error is the wait for the runtime, and that no Pod was replaced.
func (n *startTestNode) wantWait(err error, text string) {
	n.t.Helper()
	wait, isWait := errors.AsType[*rollout.PreflightError](err)
	if !isWait || wait.Check != lifecycle.CheckRuntime || wait.Refusal != nil || time.Until(wait.RetryAt) > startTestPause {
		n.t.Fatalf("got %+v, want the wait for the runtime", err)
	}
	wantErrorText(n.t, err, text)
	wantErrorText(n.t, err, "pause image")
	n.wantReplaced()
}

func (n *startTestNode) markFailing(file string) {
	failing := []state.FailingPod{{File: file, Digest: n.read(file).Digest}}
	if err := n.Store.SaveLastSync(state.LastSync{Pods: state.PodHealth{Failing: failing}}); err != nil {
		n.t.Fatal(err)
	}
}

// breakInstalledContainers keeps the copies of the containers of commit c1 from being created.
func (n *startTestNode) breakInstalledContainers() {
	n.runtime.CannotCreate = func(c corev1.Container) bool {
		return slices.Contains(c.Env, corev1.EnvVar{Name: "COMMIT", Value: "c1"})
	}
}

// replacement is a way to replace a working Pod.
type replacement struct {
	pod       string
	isRestart bool
}

var replacements = map[string]replacement{
	"a commit for a rehearsed Pod": {pod: schedulerName},
	"a commit for another Pod":     {pod: balancerName},
	"a restart of a rehearsed Pod": {pod: schedulerName, isRestart: true},
	"a restart of another Pod":     {pod: balancerName, isRestart: true},
}

func (r replacement) attempt(n *startTestNode, want lifecycle.Outcome) error {
	n.t.Helper()
	if r.isRestart {
		return n.restartPods(rollout.Restart{Pods: []string{"kube-system/" + r.pod}}, want)
	}
	return n.apply(n.commit("c2", podEdit{name: r.pod}), want)
}

func TestRollout_WaitsUntilTheNodeStartsAContainer(t *testing.T) {
	const noSandbox = "has created no sandbox"
	for kind, r := range replacements {
		runOnStartTestNode(t, kind+" waits without a slot, and continues by itself", func(n *startTestNode) {
			n.runtime.WithholdSandboxes(time.Hour)
			n.wantWait(r.attempt(n, lifecycle.Held), noSandbox)
			n.runtime.TakeTemporaryPods()
			fleet := n.among()
			n.wantWait(r.attempt(n, lifecycle.Held), noSandbox)
			n.wantTemporaryPods(0)
			time.Sleep(startTestPause)
			n.wantWait(r.attempt(n, lifecycle.Held), noSandbox)
			n.wantTemporaryPods(1)
			fleet.were(n.t, "")
			if warnings := n.Warnings(n.t.Context(), n.confirmed); len(warnings) != 1 || !strings.Contains(warnings[0].Fix, "pause image") {
				n.t.Errorf("warnings = %v, want one about the pause image", warnings)
			}

			time.Sleep(time.Hour)
			fleet.answer = notNow
			_ = r.attempt(n, lifecycle.Held)
			if stored := n.Store.State(); len(stored.Delays)+len(stored.Rejected)+len(stored.Deferred) > 0 {
				n.t.Errorf("state = %+v, want neither a failure nor a blame", stored)
			}
			fleet.answer = nil
			_ = r.attempt(n, lifecycle.Confirmed)
			n.wantReplaced(r.pod)
		})
		runOnStartTestNode(t, kind+" tries again at once on request", func(n *startTestNode) {
			n.runtime.WithholdSandboxes(time.Hour)
			_ = r.attempt(n, lifecycle.Held)
			n.runtime.WithholdSandboxes(0)
			if _, err := n.Retry(nil); err != nil {
				n.t.Fatal(err)
			}
			_ = r.attempt(n, lifecycle.Confirmed)
		})
		runOnStartTestNode(t, kind+" does not give a Pod up for an unready moment", func(n *startTestNode) {
			n.runtime.WithholdSandboxes(time.Hour)
			_ = r.attempt(n, lifecycle.Held)
			time.Sleep(startTestPause)
			n.reportUnhealthy("kube-apiserver.yaml", r.pod+".yaml")
			n.wantWait(r.attempt(n, lifecycle.Held), noSandbox)
		})
		runOnStartTestNode(t, kind+" neither gives a Pod up nor takes a slot after a request", func(n *startTestNode) {
			n.runtime.WithholdSandboxes(time.Hour)
			_ = r.attempt(n, lifecycle.Held)
			if _, err := n.Retry(nil); err != nil {
				n.t.Fatal(err)
			}
			fleet := n.among()
			n.reportUnhealthy("kube-apiserver.yaml", r.pod+".yaml")
			n.wantWait(r.attempt(n, lifecycle.Held), noSandbox)
			fleet.were(n.t, "")
		})
		runOnStartTestNode(t, kind+" is refused for a kubelet that stops meanwhile", func(n *startTestNode) {
			n.AcquireSlot = func(context.Context, state.Revision, bool) error {
				n.runtime.Shutdown()
				n.answers = func(context.Context) error { return errors.New("connection refused") }
				return nil
			}
			_ = r.attempt(n, lifecycle.Refused)
		})
	}
}

func TestRollout_ProceedsWithoutAStartTest(t *testing.T) {
	for kind, r := range replacements {
		for name, exempt := range map[string]func(*startTestNode){
			"it is alone":                 func(n *startTestNode) { n.IsAlone = alwaysAlone },
			"rehearsals are off":          func(n *startTestNode) { n.SkipRehearsals = true; n.rebuild() },
			"the Pod is unhealthy":        func(n *startTestNode) { n.reportUnhealthy(r.pod + ".yaml") },
			"the API server is unhealthy": func(n *startTestNode) { n.reportUnhealthy("kube-apiserver.yaml") },
			"the node is full, and a peer has confirmed the commit": func(n *startTestNode) {
				n.runtime.Impair(fakes.Full, time.Hour)
				n.HasConfirmingPeer = true
			},
			"it has waited, and is now alone": func(n *startTestNode) {
				_ = r.attempt(n, lifecycle.Held)
				n.IsAlone = alwaysAlone
			},
			"it has waited, and the Pod has begun to fail": func(n *startTestNode) {
				_ = r.attempt(n, lifecycle.Held)
				n.markFailing(r.pod + ".yaml")
			},
			"it has waited, and the API server has begun to fail": func(n *startTestNode) {
				_ = r.attempt(n, lifecycle.Held)
				n.markFailing("kube-apiserver.yaml")
			},
		} {
			runOnStartTestNode(t, kind+" proceeds if "+name, func(n *startTestNode) {
				n.runtime.WithholdSandboxes(time.Hour)
				exempt(n)
				_ = r.attempt(n, lifecycle.Confirmed)
				if failure := n.Store.State().Delays.Find(state.DelayStartTest); failure != nil {
					n.t.Errorf("the confirmed change has left the failure %v", failure)
				}
			})
		}
	}
	for name, change := range map[string]func(*startTestNode){
		"a commit with the printed override": func(n *startTestNode) {
			next := n.commit("c2", podEdit{name: balancerName})
			next.Overrides = parsePrintedOverride(n.t, n.apply(next, lifecycle.Held))
			n.mustApply(next, lifecycle.Confirmed)
		},
		"a commit that only adds a Pod": func(n *startTestNode) {
			n.mustApply(n.commit("c2", podEdit{name: "web"}), lifecycle.Confirmed)
		},
		"a commit that only removes a Pod": func(n *startTestNode) {
			next := n.commit("c2")
			next.Manifests = manifestset.WithoutFiles(next.Manifests, []string{balancerName + ".yaml"})
			next.Digest = next.Manifests.Digest()
			n.mustApply(next, lifecycle.Confirmed)
		},
		"a drift repair": func(n *startTestNode) {
			n.write(balancerName+".yaml", pod(balancerName, "edited"))
			n.mustApply(n.confirmed, lifecycle.Confirmed)
		},
		"a fix": func(n *startTestNode) {
			n.interruptAt(withPods(n.commit("c2"), "web=web:1"), "web:1")
			n.mustApply(n.commit("c3", podEdit{name: schedulerName}), lifecycle.Confirmed)
		},
		"a node without a control plane on the host's network": func(n *startTestNode) {
			moved := n.commit("c2", podEdit{name: "kube-apiserver", usesPodNetwork: true}, podEdit{name: schedulerName, usesPodNetwork: true})
			moved.Overrides = []nodeselect.Override{guard.Rehearsal.OverrideFor(moved.ContentID)}
			n.mustApply(moved, lifecycle.Confirmed)
			n.confirmed = moved
			n.mustApply(n.commit("c3", podEdit{name: balancerName}), lifecycle.Confirmed)
			n.wantTemporaryPods(0)
		},
	} {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			n.runtime.WithholdSandboxes(time.Hour)
			change(n)
		})
	}
}

func TestRollout_FinishesChangesOnANodeThatStartsContainers(t *testing.T) {
	for kind, r := range replacements {
		runOnStartTestNode(t, kind+" needs at most one start test", func(n *startTestNode) {
			_ = r.attempt(n, lifecycle.Confirmed)
			n.wantTemporaryPods(1)
		})
		runOnStartTestNode(t, kind+" outlasts a kubelet that reads late and is slow", func(n *startTestNode) {
			n.runtime.Impair(fakes.Slow, time.Hour)
			n.runtime.SandboxDelay = 55 * time.Second
			_ = r.attempt(n, lifecycle.Confirmed)
		})
		runOnStartTestNode(t, kind+" gets more time with a longer health deadline", func(n *startTestNode) {
			n.runtime.SandboxDelay = 3 * time.Minute
			n.rehearser.HealthDeadline = 20 * time.Minute
			_ = r.attempt(n, lifecycle.Confirmed)
		})
	}
	runOnStartTestNode(t, "a commit replaces a manifest that does not parse", func(n *startTestNode) {
		n.write(balancerName+".yaml", "{")
		_ = replacement{pod: balancerName}.attempt(n, lifecycle.Confirmed)
		n.wantTemporaryPods(0)
	})
	runOnStartTestNode(t, "a restart needs no start test after its rehearsal", func(n *startTestNode) {
		n.rehearser.EtcdImage = "etcd:3.6.11"
		_ = n.restartPods(renewalOfServer, lifecycle.Confirmed)
		n.wantTemporaryPods(1)
	})
	runOnStartTestNode(t, "an error of the borrowed manifest does not count", func(n *startTestNode) {
		n.runtime.CannotCreate = func(corev1.Container) bool { return true }
		_ = replacement{pod: balancerName}.attempt(n, lifecycle.Confirmed)
	})
}

func TestRollout_RefusesAContainerThatCannotStart(t *testing.T) {
	badScheduler := podEdit{name: schedulerName, behavior: fakes.BehaviorBadContainer}
	runOnStartTestNode(t, "an error counts twice, and at once", func(n *startTestNode) {
		next, started := n.commit("c2", badScheduler), time.Now()
		n.mustApply(next, lifecycle.Refused, fakes.CreateErrorMessage)
		n.wantTemporaryPods(3)
		n.wantFate(next, fateBlocked)
		if took := time.Since(started); took > 10*time.Second {
			n.t.Errorf("the refusal took %s of virtual time", took)
		}
	})
	runOnStartTestNode(t, "an error that does not recur leaves the verdict to the second attempt", func(n *startTestNode) {
		for behavior, want := range map[string]lifecycle.Outcome{"": lifecycle.Confirmed, fakes.BehaviorBadFlag: lifecycle.Refused} {
			end := time.Now().Add(1100 * time.Millisecond)
			n.runtime.CannotCreate = func(corev1.Container) bool { return time.Now().Before(end) }
			n.mustApply(n.commit(string(want), podEdit{name: schedulerName, behavior: behavior}), want)
			n.wantTemporaryPods(3)
		}
	})
	runOnStartTestNode(t, "an error that only the second attempt has is inconclusive", func(n *startTestNode) {
		start := time.Now()
		n.runtime.CannotCreate = func(c corev1.Container) bool {
			isNew := slices.Contains(c.Env, corev1.EnvVar{Name: "COMMIT", Value: "c2"})
			isEarly := time.Since(start) < 1100*time.Millisecond
			return isNew && isEarly == (c.Command[0] == schedulerName)
		}
		n.mustApply(n.commit("c2", podEdit{name: schedulerName}, podEdit{name: "kube-apiserver"}), lifecycle.Confirmed)
	})
	runOnStartTestNode(t, "the commit waits if the current container has the error too, but its fix does not", func(n *startTestNode) {
		n.breakInstalledContainers()
		next := n.commit("c2", badScheduler)
		n.wantWait(n.apply(next, lifecycle.Held), "a copy of the running Pod kube-system/kube-scheduler")
		n.wantWait(replacement{pod: schedulerName, isRestart: true}.attempt(n, lifecycle.Held), fakes.CreateErrorMessage)
		time.Sleep(startTestPause)
		fleet := n.among()
		n.wantWait(replacement{pod: schedulerName, isRestart: true}.attempt(n, lifecycle.Held), fakes.CreateErrorMessage)
		n.wantWait(n.apply(next, lifecycle.Held), fakes.CreateErrorMessage)
		fleet.were(n.t, "")
		n.wantFate(next, fateFree)
		n.mustApply(n.commit("c3", podEdit{name: schedulerName}), lifecycle.Confirmed)
	})
	runOnStartTestNode(t, "the start test of another commit does not end the wait for a Pod", func(n *startTestNode) {
		n.runtime.CannotCreate = func(c corev1.Container) bool { return slices.Contains(c.Command, schedulerName) && len(c.Env) > 0 }
		waiting := n.commit("c2", podEdit{name: schedulerName})
		n.mustApply(waiting, lifecycle.Held)
		n.judge = unhealthyWith(balancerName + ":v1.37.2")
		_, _ = n.Apply(n.t.Context(), n.commit("c3", podEdit{name: balancerName})) // Only a confirmation ends every delay.
		if delay := n.Store.State().Delays.Find(state.DelayStartTest); delay == nil || delay.Digest != waiting.Digest {
			n.t.Errorf("the delay is %+v, want that of commit c2", delay)
		}
	})
	runOnStartTestNode(t, "a restart waits only for a Pod whose own container has an error", func(n *startTestNode) {
		n.breakInstalledContainers()
		n.wantWait(replacement{pod: schedulerName, isRestart: true}.attempt(n, lifecycle.Held), fakes.CreateErrorMessage)
		_ = replacement{pod: balancerName, isRestart: true}.attempt(n, lifecycle.Confirmed)
	})
	for name, exempt := range map[string]func(*startTestNode){
		"it is alone":                 func(n *startTestNode) { n.IsAlone = alwaysAlone },
		"the Pod is unhealthy":        func(n *startTestNode) { n.reportUnhealthy(schedulerName + ".yaml") },
		"the API server is unhealthy": func(n *startTestNode) { n.reportUnhealthy("kube-apiserver.yaml") },
		"the node fills up before the start test": func(n *startTestNode) {
			time.AfterFunc(500*time.Millisecond, func() { n.runtime.Impair(fakes.Full, time.Hour) })
		},
	} {
		runOnStartTestNode(t, "an error is inconclusive if "+name, func(n *startTestNode) {
			exempt(n)
			n.mustApply(n.commit("c2", badScheduler), lifecycle.Confirmed)
			n.wantTemporaryPods(1)
		})
	}
}

func TestRollout_RefusesSilenceOnlyOutsideTheHostNetwork(t *testing.T) {
	leaves := podEdit{name: schedulerName, usesPodNetwork: true}
	runOnStartTestNode(t, "a Pod that twice gets no sandbox there is refused, until the override", func(n *startTestNode) {
		n.runtime.PodNetworkDelay = time.Hour
		next := n.commit("c2", leaves)
		err := n.apply(next, lifecycle.Refused)
		wantErrorText(n.t, err, "leaves the host's network")
		next.Overrides = parsePrintedOverride(n.t, err)
		n.mustApply(next, lifecycle.Confirmed)

		n.confirmed = next
		n.mustApply(n.commit("c3", leaves), lifecycle.Confirmed) // The Pod has left already.
	})
	runOnStartTestNode(t, "a slow Pod network gets as much time as the start test", func(n *startTestNode) {
		n.runtime.PodNetworkDelay = 55 * time.Second
		n.mustApply(n.commit("c2", leaves), lifecycle.Confirmed)
	})
	runOnStartTestNode(t, "the commit waits if the start test gets no sandbox either", func(n *startTestNode) {
		n.runtime.WithholdSandboxes(time.Hour)
		n.wantWait(n.apply(n.commit("c2", leaves), lifecycle.Held), "no sandbox")
	})
	runOnStartTestNode(t, "silence on the host's network is inconclusive", func(n *startTestNode) {
		n.runtime.SandboxDelay = 40 * time.Second
		n.HasConfirmingPeer = true
		n.mustApply(n.commit("c2", podEdit{name: schedulerName}), lifecycle.Confirmed)
		n.wantTemporaryPods(2)
	})
	runOnStartTestNode(t, "a commit is rehearsed after its wait", func(n *startTestNode) {
		n.runtime.WithholdSandboxes(time.Hour)
		next := n.commit("c2", podEdit{name: schedulerName, behavior: fakes.BehaviorBadFlag})
		n.mustApply(next, lifecycle.Held)
		time.Sleep(time.Hour)
		n.mustApply(next, lifecycle.Refused, "rejected its arguments")
	})
}

// warnedCaller reports each call of WarnBeforeStop.
type warnedCaller struct {
	rollout.NoCaller
	onWarning func()
}

func (c warnedCaller) WarnBeforeStop(context.Context) { c.onWarning() }

func TestRollout_WarnsBeforeItStopsAPodWithoutItsImage(t *testing.T) {
	for kind, change := range map[string]func(*machine, rollout.Options) (lifecycle.Outcome, error){
		"a commit": func(m *machine, o rollout.Options) (lifecycle.Outcome, error) {
			return m.Rollout.Apply(m.t.Context(), revision("c2", "web=web:2"), o)
		},
		"a restart": func(m *machine, o rollout.Options) (lifecycle.Outcome, error) {
			return m.Rollout.Restart(m.t.Context(), rollout.Restart{}, o)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			m := newMachine(t)
			runtime := addImageNode(m)
			m.mustApply(revision("c1", "web=web:1"), lifecycle.Confirmed)
			runtime.collect("web:1")
			before, options := m.read("web.yaml").Stamp, rollout.Standalone()
			var calls []string
			options.Caller = warnedCaller{onWarning: func() {
				calls = append(calls, fmt.Sprint(m.read("web.yaml").Stamp == before, m.Rollout.Images().Warnings()))
			}}
			if outcome, err := change(m, options); outcome != lifecycle.Confirmed {
				t.Fatalf("outcome = %s, %v; a warning must not delay the change", outcome, err)
			}
			isPulled := kind == "a restart" // A restart pulls its images first.
			if len(calls) != 1 || !strings.HasPrefix(calls[0], "true") || strings.Contains(calls[0], "web:1 is not on this node") == isPulled {
				t.Errorf("calls = %q, want one before the write", calls)
			}
		})
	}
}
