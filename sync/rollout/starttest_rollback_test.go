package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	serverName    = "kube-apiserver"
	schedulerFile = schedulerName + ".yaml"
)

// failChange applies a commit whose Pods fail their health check together. The event happens just before the rollback.
func (n *startTestNode) failChange(want lifecycle.Outcome, event func(health.DesiredState), pods ...string) (state.Revision, error) {
	n.t.Helper()
	var edits []podEdit
	for _, pod := range pods {
		edits = append(edits, podEdit{name: pod})
	}
	next := n.commit("c2", edits...)
	n.judge = func(_ context.Context, desired health.DesiredState) error {
		isPending := func(m render.Manifest) bool { return n.read(m.File).Digest != m.Digest }
		if slices.ContainsFunc(next.Manifests, isPending) {
			return nil
		}
		n.replaced = nil
		n.runtime.TakeTemporaryPods()
		event(desired)
		return &health.UnhealthyError{Reason: "the scheduler crashes"}
	}
	return next, n.apply(next, want)
}

// loseSandboxes leaves a node with a broken scheduler, and without the ability to start a Pod.
func (n *startTestNode) loseSandboxes(health.DesiredState) {
	n.runtime.WithholdSandboxes(24 * time.Hour)
	n.reportUnhealthy(schedulerFile)
}

// postponeRollback fails a commit of the API server and the scheduler, whose rollback then keeps the API server.
func (n *startTestNode) postponeRollback() state.Revision {
	n.t.Helper()
	bad, err := n.failChange(lifecycle.Degraded, n.loseSandboxes, serverName, schedulerName)
	for _, text := range []string{"incomplete", "kube-apiserver was left unchanged", "no sandbox", "pause image", "perch sync --alone"} {
		wantErrorText(n.t, err, text)
	}
	n.wantReplaced(schedulerName)
	n.wantTemporaryPods(1)
	return bad
}

// reportUnreadyMoment makes all Pods unready for 30 seconds. The scheduler stays so.
func (n *startTestNode) reportUnreadyMoment() {
	end := time.Now().Add(30 * time.Second)
	n.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
		unhealthy := map[string]string{}
		for _, m := range set {
			if m.File == schedulerFile || time.Now().Before(end) {
				unhealthy[m.File] = "it is not ready"
			}
		}
		return unhealthy, nil
	}
}

// withPort returns a revision with a Pod that uses a port of the host.
func (n *startTestNode) withPort(r state.Revision, name string, port int) state.Revision {
	text := fmt.Sprintf("%s    ports: [{containerPort: %d, hostPort: %[2]d}]\n", pod(name, name+":1"), port)
	r.Manifests = manifestset.Union(render.Manifests{manifestOf(n.t, name+".yaml", text)}, r.Manifests)
	r.Digest = r.Manifests.Digest()
	return r
}

// untriedRehearser cannot hand its start test to the kubelet.
type untriedRehearser struct{ rollout.Rehearser }

func (untriedRehearser) RunStartTest(context.Context, render.Manifests, string) (rehearsal.StartTest, error) {
	return rehearsal.StartTest{Failure: "no space left on device", IsUntried: true}, nil
}

func TestRollback_KeepsWorkingPodsUntilTheNodeStartsAContainer(t *testing.T) {
	runOnStartTestNode(t, "the start test is repeated after a pause, and the rollback ends by itself", func(n *startTestNode) {
		bad := n.postponeRollback()
		n.wantResume(lifecycle.Degraded)
		n.wantTemporaryPods(0)
		time.Sleep(startTestPause)
		n.wantResume(lifecycle.Degraded)
		n.wantTemporaryPods(1)
		n.wantReplaced()
		n.runtime.WithholdSandboxes(0)
		time.Sleep(startTestPause)
		n.wantResume(lifecycle.RolledBack)
		n.wantReplaced(serverName)
		n.wantFate(bad, fateBlocked)
		if delays := n.Store.State().Delays; len(delays) > 0 {
			n.t.Errorf("the delays are %+v", delays)
		}
	})
	for name, event := range map[string]func(*startTestNode){
		"a repair and `perch retry`": func(n *startTestNode) {
			n.runtime.WithholdSandboxes(0)
			_, err := n.Retry(nil)
			requireNoError(n.t, err)
		},
		"--alone":                          func(n *startTestNode) { n.IsAlone = alwaysAlone },
		"the override of `perch rollback`": func(n *startTestNode) { n.pin(n.confirmed, guard.Rehearsal.Override()) },
		"the start of the restored Pod":    func(n *startTestNode) { n.reportUnhealthy() },
		"a lasting failure of the Pod":     func(n *startTestNode) { n.reportUnhealthy(schedulerFile, serverFile) },
		"a repair while `perch rollback` holds the node": func(n *startTestNode) {
			n.pin(n.confirmed)
			n.wantResume(lifecycle.Degraded)
			n.runtime.WithholdSandboxes(0)
			time.Sleep(startTestPause)
		},
		"a long time without a start test": func(n *startTestNode) {
			n.Rehearser = untriedRehearser{n.Rehearser}
			n.rebuild()
			time.Sleep(time.Hour)
		},
	} {
		runOnStartTestNode(t, "the wait ends with "+name, func(n *startTestNode) {
			n.postponeRollback()
			event(n)
			n.wantResume(lifecycle.RolledBack)
			n.wantReplaced(serverName)
		})
	}
	for name, event := range map[string]func(*startTestNode){
		"a restart of the agent": func(n *startTestNode) { n.rebuild() },
		"an unready moment":      (*startTestNode).reportUnreadyMoment,
		"a restart of the kubelet": func(n *startTestNode) {
			down := errors.New("connection refused")
			n.answers = func(context.Context) error { return down }
			n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) { return nil, down }
			n.runtime.Shutdown()
		},
		"a hold, even after the repair": func(n *startTestNode) {
			n.hold(holdNode)
			n.runtime.WithholdSandboxes(0)
		},
	} {
		runOnStartTestNode(t, "the wait outlasts "+name, func(n *startTestNode) {
			n.postponeRollback()
			time.Sleep(startTestPause)
			event(n)
			n.wantResume(lifecycle.Degraded)
			n.wantReplaced()
		})
	}
	runOnStartTestNode(t, "an unready moment right after the start test does not count", func(n *startTestNode) {
		_, _ = n.failChange(lifecycle.Degraded, func(desired health.DesiredState) {
			n.loseSandboxes(desired)
			n.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
				n.reportUnreadyMoment()
				return false, write()
			}
		}, serverName, schedulerName)
		if manifestset.Contains(n.confirmed.Manifests, n.read(serverFile)) {
			n.t.Error("the API server was replaced")
		}
	})
	runOnStartTestNode(t, "a Pod that was restored in place is no evidence", func(n *startTestNode) {
		n.postponeRollback()
		restored := n.read(schedulerFile)
		update := manifestdir.Change{Action: manifestdir.Replace, File: schedulerFile, Old: &restored, New: &restored, UID: "kept"}
		requireNoError(n.t, n.Dir.ApplyIf(update, restored.Stamp.Attempt, func() error { return nil }))
		n.reportUnhealthy()
		n.wantResume(lifecycle.Degraded)
		n.wantReplaced()
	})
	runOnStartTestNode(t, "also after a change with --alone", func(n *startTestNode) {
		n.IsAlone = alwaysAlone
		n.postponeRollback()
	})
	runOnStartTestNode(t, "also while another process runs temporary Pods", func(n *startTestNode) {
		_, _ = n.failChange(lifecycle.Degraded, func(health.DesiredState) {
			n.reportUnhealthy(schedulerFile)
			lock, err := n.Dir.LockRehearsal()
			requireNoError(n.t, err)
			n.t.Cleanup(func() { n.rehearser.Release(lock) })
		}, serverName, schedulerName)
		n.wantReplaced(schedulerName)
	})
	for name, observe := range map[string]func(health.DesiredState){
		"has only seen another Pod fail": func(desired health.DesiredState) {
			desired.OnObserved(manifestset.WithoutFiles(desired.Running, []string{schedulerFile}), false)
		},
		"saw the Pod unready long ago": func(desired health.DesiredState) {
			desired.OnObserved(nil, false)
			time.Sleep(time.Minute)
		},
	} {
		runOnStartTestNode(t, "also if the health check "+name, func(n *startTestNode) {
			_, _ = n.failChange(lifecycle.Degraded, func(desired health.DesiredState) {
				n.loseSandboxes(desired)
				observe(desired)
			}, serverName, schedulerName)
			n.wantReplaced(schedulerName)
		})
	}
}

func TestRollback_HandlesEventsAroundAFailedStartTest(t *testing.T) {
	runOnStartTestNode(t, "a restored Pod that fails meanwhile withdraws the blame", func(n *startTestNode) {
		bad := n.postponeRollback()
		n.judge = unhealthyWith(schedulerName + ":v1.37.2")
		n.wantResume(lifecycle.Degraded)
		n.judge = unhealthyWith("")
		n.runtime.WithholdSandboxes(0)
		time.Sleep(startTestPause)
		n.wantResume(lifecycle.RolledBack)
		n.wantFate(bad, fateBackoff)
	})
	runOnStartTestNode(t, "an interrupted start test has no result", func(n *startTestNode) {
		n.postponeRollback()
		earlier := *n.Store.State().Delays.Find(state.DelayStartTest)
		time.Sleep(startTestPause)
		ctx, cancel := context.WithCancel(n.t.Context())
		defer cancel()
		n.disturbStartTests(func() { time.AfterFunc(time.Second, cancel) }, func() {})
		if outcome, err := n.Resume(ctx); outcome != lifecycle.Interrupted {
			n.t.Errorf("outcome = %s, %v; want an interruption", outcome, err)
		}
		if failure := n.Store.State().Delays.Find(state.DelayStartTest); failure == nil || !failure.Time.Equal(earlier.Time) {
			n.t.Errorf("the stored failure is %+v, want %+v", failure, earlier)
		}
		n.wantReplaced()
	})
	runOnStartTestNode(t, "the override of a rollback to another revision does not apply", func(n *startTestNode) {
		overrides := guard.StoredOverrides([]nodeselect.Override{guard.Rehearsal.Override()}, nil)
		_, _ = n.failChange(lifecycle.Degraded, func(desired health.DesiredState) {
			n.loseSandboxes(desired)
			n.hold(func(holds *state.Holds) {
				holds.Node = &state.Hold{Revision: revision("c0", "web=web:1").Digest, Since: state.Now(), Overrides: overrides}
			})
		}, serverName, schedulerName)
		n.wantReplaced(schedulerName)
	})
}

func TestRollback_DelaysNoWriteThatStopsNoWorkingPod(t *testing.T) {
	runOnStartTestNode(t, "the file no longer defines a Pod", func(n *startTestNode) {
		const file = balancerName + ".yaml"
		_, _ = n.failChange(lifecycle.RolledBack, func(health.DesiredState) {
			n.runtime.WithholdSandboxes(time.Hour)
			n.judge = unhealthyWith("")
			requireNoError(n.t, os.WriteFile(filepath.Join(n.dir, file), nil, 0o600))
		}, balancerName)
		n.wantTemporaryPods(0)
		if !manifestset.Contains(n.confirmed.Manifests, n.read(file)) {
			n.t.Errorf("%s was not restored", file)
		}
	})
	runOnStartTestNode(t, "the Pod was removed to free its port", func(n *startTestNode) {
		good := n.withPort(n.withPort(n.commit("c2"), "web", 80), "db", 81)
		bad := n.withPort(n.withPort(n.commit("c3"), "web", 81), "db", 80)
		n.mustApply(good, lifecycle.Confirmed)
		n.judge = func(_ context.Context, desired health.DesiredState) error {
			if !desired.IsComplete {
				return nil
			}
			n.judge = unhealthyWith("")
			n.runtime.WithholdSandboxes(time.Hour)
			n.reportUnhealthy("web.yaml", "db.yaml")
			return &health.UnhealthyError{Reason: "both Pods crash"}
		}
		n.mustApply(bad, lifecycle.RolledBack)
	})
	runOnStartTestNode(t, "the Pod has failed during a wait for disk space", func(n *startTestNode) {
		node := &fullNode{Node: n.Node}
		n.Node = node
		n.rebuild()
		_, _ = n.failChange(lifecycle.Degraded, func(health.DesiredState) { node.dir = "/var/log/pods" }, serverName)
		n.reportUnhealthy(serverFile)
		started := time.Now()
		n.wantResume(lifecycle.RolledBack)
		if took := time.Since(started); took >= time.Minute {
			n.t.Errorf("the rollback took %s", took)
		}
	})
}

func TestRollback_RunsAStartTestOnlyWithoutOtherEvidence(t *testing.T) {
	for name, test := range map[string]struct {
		pods       []string
		event      func(*startTestNode, health.DesiredState)
		startTests int
	}{
		"one start test covers all Pods": {[]string{serverName, schedulerName}, func(n *startTestNode, _ health.DesiredState) {
			n.runtime.WithholdSandboxes(0)
			n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) { return nil, errors.New("timeout") }
		}, 1},
		"the failure of one Pod's copy says nothing about the node": {[]string{serverName}, func(n *startTestNode, _ health.DesiredState) {
			n.runtime.WithholdSandboxes(0)
			failure := state.NewDelay(state.DelayStartTest, "no such profile", startTestPause)
			failure.Pod = "kube-system/" + schedulerName
			requireNoError(n.t, n.Store.SaveDelay(state.DelayStartTest, failure))
		}, 1},
		"the Pod is unhealthy": {[]string{schedulerName}, func(*startTestNode, health.DesiredState) {}, 0},
		"the API server is unhealthy": {[]string{balancerName}, func(n *startTestNode, _ health.DesiredState) {
			n.reportUnhealthy(serverFile)
		}, 0},
		"the health check has just seen the Pod fail": {[]string{serverName}, func(_ *startTestNode, desired health.DesiredState) {
			desired.OnObserved(nil, false)
		}, 0},
		"the kubelet is down": {[]string{serverName}, func(n *startTestNode, _ health.DesiredState) {
			n.answers = func(context.Context) error { return errors.New("connection refused") }
		}, 0},
		"a restored Pod has started": {[]string{serverName, balancerName}, func(n *startTestNode, _ health.DesiredState) {
			n.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
				if set.Of(serverFile) != nil && len(n.replaced) == 0 {
					return map[string]string{serverFile: "it is not ready"}, nil
				}
				return nil, nil
			}
		}, 0},
		"the node has no room for a start test": {[]string{serverName}, func(n *startTestNode, _ health.DesiredState) {
			n.runtime.Impair(fakes.Full, time.Hour)
		}, 0},
		"only the borrowed manifests have an error": {[]string{serverName}, func(n *startTestNode, _ health.DesiredState) {
			n.runtime.WithholdSandboxes(0)
			n.runtime.CannotCreate = func(corev1.Container) bool { return true }
		}, 2},
	} {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			_, _ = n.failChange(lifecycle.RolledBack, func(desired health.DesiredState) {
				n.loseSandboxes(desired)
				test.event(n, desired)
			}, test.pods...)
			n.wantTemporaryPods(test.startTests)
		})
	}
	runOnStartTestNode(t, "rehearsals are off", func(n *startTestNode) {
		n.SkipRehearsals = true
		n.rebuild()
		_, _ = n.failChange(lifecycle.RolledBack, n.loseSandboxes, serverName, schedulerName)
		n.wantTemporaryPods(0)
	})
	runOnStartTestNode(t, "a worker has no Pod for a start test, so it needs no lock", func(n *startTestNode) {
		n.confirmed.Manifests = manifestset.WithoutFiles(n.confirmed.Manifests, []string{serverFile, schedulerFile})
		worker := n.commit("worker")
		worker.Overrides = parsePrintedOverrides(n.t, n.apply(worker, lifecycle.Refused))
		n.mustApply(worker, lifecycle.Confirmed)
		lock, err := n.Dir.LockRehearsal()
		requireNoError(n.t, err)
		defer n.rehearser.Release(lock)
		_, _ = n.failChange(lifecycle.RolledBack, n.loseSandboxes, balancerName)
	})
	runOnStartTestNode(t, "the temporary Pod cannot be written", func(n *startTestNode) {
		n.Rehearser = untriedRehearser{n.Rehearser}
		n.rebuild()
		_, _ = n.failChange(lifecycle.RolledBack, n.loseSandboxes, serverName, schedulerName)
	})
}

// pin holds the node at a revision as `perch rollback` does, and returns that revision as the agent loads it.
func (n *startTestNode) pin(target state.Revision, overrides ...nodeselect.Override) state.Revision {
	n.t.Helper()
	n.hold(func(holds *state.Holds) {
		holds.Node = &state.Hold{Revision: target.Digest, Since: state.Now(), Overrides: guard.StoredOverrides(overrides, nil)}
	})
	pinned, err := n.loadForOperator(target.Digest)
	requireNoError(n.t, err)
	return pinned
}

func TestRollout_StopsNoWorkingPodForAnOperatorWithoutAStart(t *testing.T) {
	const noSandbox = "has created no sandbox"
	run := func(name string, test func(n *startTestNode, good state.Revision)) {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			n.mustApply(n.commit("c2", podEdit{name: serverName}, podEdit{name: schedulerName}), lifecycle.Confirmed)
			n.replaced = nil
			n.runtime.TakeTemporaryPods()
			n.runtime.WithholdSandboxes(24 * time.Hour)
			test(n, n.pin(n.confirmed))
		})
	}
	wantRestored := func(n *startTestNode, want ...string) {
		n.t.Helper()
		var restored []string
		for _, file := range []string{serverFile, schedulerFile} {
			if manifestset.Contains(n.confirmed.Manifests, n.read(file)) {
				restored = append(restored, file)
			}
		}
		if !slices.Equal(restored, want) {
			n.t.Errorf("the restored files are %q, want %q", restored, want)
		}
	}
	run("a node that starts containers needs one start test", func(n *startTestNode, good state.Revision) {
		n.runtime.WithholdSandboxes(0)
		n.mustApply(good, lifecycle.Confirmed)
		n.wantTemporaryPods(1)
	})
	run("the rollback waits, and continues by itself", func(n *startTestNode, good state.Revision) {
		n.wantWait(n.apply(good, lifecycle.Held), noSandbox)
		n.runtime.WithholdSandboxes(0)
		n.wantWait(n.apply(good, lifecycle.Held), noSandbox)
		wantRestored(n)
		time.Sleep(startTestPause)
		n.mustApply(good, lifecycle.Confirmed)
	})
	run("a repeated command tries again at once", func(n *startTestNode, good state.Revision) {
		n.mustApply(good, lifecycle.Held)
		n.runtime.WithholdSandboxes(0)
		time.Sleep(2 * time.Second)
		n.mustApply(n.pin(good), lifecycle.Confirmed)
	})
	run("the printed override forces it", func(n *startTestNode, good state.Revision) {
		n.mustApply(good, lifecycle.Held, `--override "Rehearsal: rehearsal"`)
		n.mustApply(n.pin(good, nodeselect.Override{Guard: "Rehearsal", Of: "rehearsal"}), lifecycle.Confirmed)
	})
	run("an unhealthy API server needs no start test", func(n *startTestNode, good state.Revision) {
		n.reportUnhealthy(serverFile)
		n.mustApply(good, lifecycle.Confirmed)
		n.wantTemporaryPods(0)
	})
	run("a broken Pod is restored ahead of the rest", func(n *startTestNode, good state.Revision) {
		n.reportUnhealthy(schedulerFile)
		n.mustApply(good, lifecycle.Held, noSandbox)
		wantRestored(n, schedulerFile)
		n.mustApply(good, lifecycle.Held, noSandbox)
		n.runtime.WithholdSandboxes(0)
		time.Sleep(startTestPause)
		n.mustApply(good, lifecycle.Confirmed)
		n.wantReplaced(serverName)
		wantRestored(n, serverFile, schedulerFile)
	})
	for name, event := range map[string]func(*startTestNode){
		"recovers":            func(n *startTestNode) { n.reportUnhealthy() },
		"is held":             func(n *startTestNode) { n.hold(holdPod(schedulerName)) },
		"is no longer wanted": func(n *startTestNode) { n.hold(release) },
	} {
		run("a broken Pod stays if it "+name+" during the start test", func(n *startTestNode, good state.Revision) {
			n.reportUnhealthy(schedulerFile)
			n.disturbStartTests(func() { event(n) }, func() {})
			n.mustApply(good, lifecycle.Held)
			wantRestored(n)
		})
	}
	run("an unready moment during the wait restores nothing", func(n *startTestNode, good state.Revision) {
		n.mustApply(good, lifecycle.Held)
		n.reportUnhealthy(schedulerFile)
		n.mustApply(good, lifecycle.Held)
		wantRestored(n)
	})
	run("it does not replace an unfinished change either", func(n *startTestNode, good state.Revision) {
		n.hold(release)
		n.runtime.WithholdSandboxes(0)
		n.interruptAt(withPods(n.commit("c2", podEdit{name: serverName}, podEdit{name: schedulerName}), "web=web:1"), "web:1")
		n.runtime.WithholdSandboxes(time.Hour)
		n.reportUnhealthy(schedulerFile)
		n.mustApply(n.pin(good), lifecycle.Held, noSandbox)
		wantRestored(n)
	})
}

func TestRollout_RestoresOnlyIndependentPodsAheadOfARollback(t *testing.T) {
	for name, test := range map[string]struct {
		broken string
		// revisions returns the good and the bad revision. The latter also changes the working API server.
		revisions func(n *startTestNode, good, bad state.Revision) (state.Revision, state.Revision)
	}{
		"etcd needs its snapshot": {"etcd.yaml", func(_ *startTestNode, good, bad state.Revision) (state.Revision, state.Revision) {
			return withPods(good, "etcd=etcd:3.6.1"), withPods(bad, "etcd=etcd:3.6.2")
		}},
		"a removal restores nothing": {"web.yaml", func(_ *startTestNode, good, bad state.Revision) (state.Revision, state.Revision) {
			return good, withPods(bad, "web=web:1")
		}},
		"a working Pod has the port": {"web.yaml", func(n *startTestNode, good, bad state.Revision) (state.Revision, state.Revision) {
			return n.withPort(n.withPort(good, "web", 80), "db", 81), n.withPort(n.withPort(bad, "web", 82), "db", 80)
		}},
	} {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			good, bad := test.revisions(n, n.commit("c2", podEdit{name: serverName}), n.commit("c3", podEdit{name: serverName}))
			n.SkipRehearsals = true
			n.rebuild()
			n.mustApply(good, lifecycle.Confirmed)
			n.mustApply(bad, lifecycle.Confirmed)
			n.SkipRehearsals = false
			n.rebuild()
			n.runtime.WithholdSandboxes(time.Hour)
			n.reportUnhealthy(test.broken)
			n.mustApply(n.pin(good), lifecycle.Held, "no sandbox")
			if !manifestset.Contains(bad.Manifests, n.read(test.broken)) {
				n.t.Errorf("%s was replaced", test.broken)
			}
		})
	}
}
