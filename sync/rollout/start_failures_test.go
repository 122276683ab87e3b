package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// brokenHost is a machine whose API server works, but whose file on the host has been broken since its start.
type brokenHost struct {
	*restartMachine
	runtime fakes.HostFileKubelet
}

var renewalOfServer = rollout.Restart{Pods: []string{"kube-system/kube-apiserver"}, Trigger: state.Trigger{Kind: state.TriggerCertificates}}

func runOnBrokenHost(t *testing.T, name string, test func(*brokenHost)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &brokenHost{restartMachine: &restartMachine{machine: newMachine(t)}}
			h.runtime = fakes.HostFileKubelet{Kubelet: fakes.NewKubelet(h.dir), HostDir: t.TempDir()}
			h.Rehearser = &rehearsal.Rehearser{Runner: temppod.Runner{
				Dir: h.Dir, Node: h.runtime, Host: h.runtime, Log: h.Log, MaxPods: fakes.MaxPods, EtcdImage: "etcd:3.6.11",
				RealVolumes: volumes.New(t.TempDir()), VolumesDir: filepath.Join(t.TempDir(), "volumes"), Heartbeat: func() {},
			}}
			h.rebuild()
			h.writeHostFile("{}")
			_ = h.apply(h.newRevision("c1", fakes.HostFileFlag, ""), lifecycle.Confirmed)
			h.recordReplacements()
			h.writeHostFile("broken")
			test(h)
		})
	})
}

func (h *brokenHost) writeHostFile(content string) {
	if err := os.WriteFile(filepath.Join(h.runtime.HostDir, "config"), []byte(content), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func (h *brokenHost) newRevision(commit, flags, behavior string) state.Revision {
	text := h.runtime.APIServerYAML(flags) + fmt.Sprintf("    env: [{name: %s, value: %q}, {name: COMMIT, value: %s}]\n", fakes.BehaviorVariable, behavior, commit)
	server, err := render.Parse("kube-apiserver.yaml", []byte(text))
	if err != nil {
		h.t.Fatal(err)
	}
	next := checkedWeb(h.t, "c1", "")
	next.Commit = commit
	next.Manifests = append(render.Manifests{server}, next.Manifests...)
	next.Digest = next.Manifests.Digest()
	return next
}

func (h *brokenHost) wantRehearsals(want int) {
	h.t.Helper()
	rehearsingMachine{h.machine, h.runtime.Kubelet}.requireRehearsals(want)
}

func (h *brokenHost) markUnready() {
	h.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
		return map[string]string{"kube-apiserver.yaml": "it is not ready"}, nil
	}
}

func (h *brokenHost) markFailing(file string) {
	failing := []state.FailingPod{{File: file, Digest: h.read(file).Digest}}
	if err := h.Store.SaveLastSync(state.LastSync{Pods: state.PodHealth{Failing: failing}}); err != nil {
		h.t.Fatal(err)
	}
}

func TestRollout_StopsNoPodThatCannotStartAgain(t *testing.T) {
	for kind, tt := range map[string]struct {
		attempt    func(*brokenHost, lifecycle.Outcome) error
		rehearsals int
	}{
		"a restart": {func(h *brokenHost, want lifecycle.Outcome) error { return h.restartPods(renewalOfServer, want) }, 1},
		"a commit": {func(h *brokenHost, want lifecycle.Outcome) error {
			return h.apply(h.newRevision("c2", fakes.HostFileFlag, ""), want)
		}, 2},
	} {
		wantWait := func(h *brokenHost, rehearsals int) {
			h.t.Helper()
			wantErrorText(h.t, tt.attempt(h, lifecycle.Held), "could not start again")
			h.wantRehearsals(rehearsals)
			h.wantReplaced()
		}
		runOnBrokenHost(t, kind+" tries again hourly, on request, and after a repair", func(h *brokenHost) {
			h.markFailing("web.yaml")
			wantWait(h, tt.rehearsals)
			fleet := h.among()
			wantWait(h, 0)
			fleet.were(h.t, "")
			time.Sleep(time.Hour)
			wantWait(h, tt.rehearsals)
			if _, err := h.Retry(nil); err != nil {
				h.t.Fatal(err)
			}
			wantWait(h, tt.rehearsals)
			h.writeHostFile("{}")
			_ = tt.attempt(h, lifecycle.Confirmed)
			h.wantRehearsals(1)
		})
		runOnBrokenHost(t, kind+" takes neither an unready moment nor a full node for a repair", func(h *brokenHost) {
			wantWait(h, tt.rehearsals)
			time.Sleep(time.Hour)
			h.markUnready()
			h.runtime.Impair(fakes.Full, time.Hour)
			wantWait(h, 0)
			h.writeHostFile("{}")
			_ = tt.attempt(h, lifecycle.Confirmed)
		})
		runOnBrokenHost(t, kind+" finds a repair that changes no watched attribute within an hour", func(h *brokenHost) {
			write := func(content string) {
				h.writeHostFile(content)
				if err := os.Chtimes(filepath.Join(h.runtime.HostDir, "config"), time.Time{}, time.Unix(1, 0)); err != nil {
					h.t.Fatal(err)
				}
			}
			write("broken")
			wantWait(h, tt.rehearsals)
			write("mended")
			time.Sleep(time.Hour)
			_ = tt.attempt(h, lifecycle.Confirmed)
		})
		for name, exempt := range map[string]func(*brokenHost){
			"the rehearsal is inconclusive": func(h *brokenHost) {
				h.runtime.Impair(fakes.Full, time.Hour)
				h.HasConfirmingPeer = true
			},
			"the Pod is unhealthy": func(h *brokenHost) { h.markUnready() },
			"the Pod has begun to fail": func(h *brokenHost) {
				wantWait(h, tt.rehearsals)
				h.markUnready()
				h.markFailing("kube-apiserver.yaml")
			},
			"rehearsals are off": func(h *brokenHost) {
				wantWait(h, tt.rehearsals)
				h.SkipRehearsals = true
				h.rebuild()
			},
		} {
			runOnBrokenHost(t, kind+" proceeds if "+name, func(h *brokenHost) {
				exempt(h)
				_ = tt.attempt(h, lifecycle.Confirmed)
			})
		}
	}
}

func TestRestart_RehearsesTheInstalledPods(t *testing.T) {
	runOnBrokenHost(t, "the other Pods restart, and a request is always rehearsed", func(h *brokenHost) {
		for range 2 {
			_ = h.restartPods(rollout.Restart{Trigger: state.Trigger{Kind: state.TriggerRestart}}, lifecycle.Confirmed)
			h.wantReplaced("web")
			h.wantRehearsals(2) // The second one is the start test.
		}
	})
	runOnBrokenHost(t, "a restart alone proceeds, and ends the failure", func(h *brokenHost) {
		_ = h.restartPods(renewalOfServer, lifecycle.Held)
		h.IsAlone = alwaysAlone
		_ = h.restartPods(renewalOfServer, lifecycle.Confirmed)
		if failures := h.Store.State().StartFailures; len(failures) > 0 {
			h.t.Errorf("failures = %v, want none", failures)
		}
	})
	runOnBrokenHost(t, "a Pod outside the control plane does not hold its slot for a drill", func(h *brokenHost) {
		lock, err := h.Dir.LockRehearsal()
		if err != nil {
			h.t.Fatal(err)
		}
		started := time.Now()
		restart := rollout.Restart{Pods: []string{"kube-system/web"}}
		wantErrorText(h.t, h.restartPods(restart, lifecycle.Held), "another rehearsal is running")
		if err := lock.Unlock(); err != nil || time.Since(started) >= temppod.LockTimeout {
			h.t.Errorf("the restart took %s of virtual time: %v", time.Since(started), err)
		}
		time.Sleep(2 * time.Minute)
		_ = h.restartPods(restart, lifecycle.Confirmed)
	})
	runOnBrokenHost(t, "the slot comes first", func(h *brokenHost) {
		h.among().answer = notNow
		_ = h.restartPods(renewalOfServer, lifecycle.Held)
		h.wantRehearsals(0)
	})
	runOnBrokenHost(t, "a kubelet that stops meanwhile delays the restart", func(h *brokenHost) {
		h.AcquireSlot = func(context.Context, state.Revision, bool) error {
			h.runtime.Shutdown()
			h.answers = func(context.Context) error { return errors.New("connection refused") }
			return nil
		}
		_ = h.restartPods(renewalOfServer, lifecycle.Refused)
	})
}

func TestRollout_TellsABrokenHostFileFromABadCommit(t *testing.T) {
	runOnBrokenHost(t, "the printed override ends the wait", func(h *brokenHost) {
		next := h.newRevision("c2", fakes.HostFileFlag, "")
		next.Overrides = parsePrintedOverride(h.t, h.apply(next, lifecycle.Held))
		_ = h.apply(next, lifecycle.Confirmed)
	})
	runOnBrokenHost(t, "a commit that drops the file passes", func(h *brokenHost) {
		_ = h.apply(h.newRevision("c2", fakes.HostFileFlag, ""), lifecycle.Held)
		_ = h.apply(h.newRevision("c3", "--v=1", ""), lifecycle.Confirmed)
	})
	runOnBrokenHost(t, "another commit needs evidence of a repair", func(h *brokenHost) {
		next := h.newRevision("c2", fakes.HostFileFlag, "")
		_ = h.apply(next, lifecycle.Held)
		_ = h.restartPods(rollout.Restart{Trigger: state.Trigger{Kind: state.TriggerRestart}}, lifecycle.Confirmed)
		h.runtime.Impair(fakes.Full, time.Hour)
		fleet := h.among()
		_ = h.apply(next, lifecycle.Held)
		fleet.were(h.t, "")
		_ = h.apply(h.newRevision("c3", "--v=1", ""), lifecycle.Held)
		time.Sleep(time.Hour)
		_ = h.apply(h.newRevision("c3", "--v=1", ""), lifecycle.Confirmed)
	})
	runOnBrokenHost(t, "the failure of another Pod is blamed", func(h *brokenHost) {
		next := h.newRevision("c2", "--v=1", "")
		next.Manifests[1] = checkedWeb(h.t, "c2", fakes.BehaviorBadFile).Manifests[0]
		next.Digest = next.Manifests.Digest()
		_ = h.apply(next, lifecycle.Refused)
	})
	runOnBrokenHost(t, "an inconclusive rehearsal is not followed by another", func(h *brokenHost) {
		lock, err := h.Dir.LockRehearsal()
		if err != nil {
			h.t.Fatal(err)
		}
		started := time.Now()
		wantErrorText(h.t, h.apply(h.newRevision("c2", "--v=1", ""), lifecycle.Held), "another rehearsal is running")
		if err := lock.Unlock(); err != nil || time.Since(started) >= 2*temppod.LockTimeout {
			h.t.Errorf("the commit waited for a drill for %s of virtual time: %v", time.Since(started), err)
		}
		time.Sleep(2 * time.Minute)
		_ = h.apply(h.newRevision("c2", "--v=1", ""), lifecycle.Confirmed)
	})
	runOnBrokenHost(t, "a bad flag is blamed", func(h *brokenHost) {
		_ = h.apply(h.newRevision("c2", fakes.HostFileFlag, fakes.BehaviorBadFlag), lifecycle.Refused)
	})
	runOnBrokenHost(t, "a failure of only the new manifest is blamed", func(h *brokenHost) {
		h.writeHostFile("{}")
		_ = h.apply(h.newRevision("c2", fakes.HostFileFlag, fakes.BehaviorBadFile), lifecycle.Refused)
	})
	runOnBrokenHost(t, "a rollback does not wait", func(h *brokenHost) {
		next := h.newRevision("c2", fakes.HostFileFlag, "")
		_ = h.apply(next, lifecycle.Held)
		next.Source = state.SourceOperator
		_ = h.apply(next, lifecycle.Confirmed)
	})
}

func TestRestart_InterruptsNoAPIServerThatCannotStartAgain(t *testing.T) {
	runOnBrokenHost(t, "etcd restarts without that", func(h *brokenHost) {
		next := h.newRevision("c1", fakes.HostFileFlag, "")
		next.Manifests = append(revision("c1", "etcd=etcd:3.6.11").Manifests, next.Manifests...)
		next.Digest = next.Manifests.Digest()
		_ = h.apply(next, lifecycle.Confirmed)
		h.Interrupt = func(context.Context, render.Manifest) error {
			h.t.Error("the API server was killed")
			return nil
		}
		for _, step := range []struct {
			pod        string
			interrupts bool
			failures   int
		}{{"etcd", false, 0}, {"web", true, 0}, {"etcd", true, 1}} {
			h.InterruptAPIServer = &step.interrupts
			h.rebuild()
			_ = h.restartPods(rollout.Restart{Pods: []string{"kube-system/" + step.pod}}, lifecycle.Confirmed)
			if failures := h.Store.State().StartFailures; len(failures) != step.failures {
				h.t.Errorf("after %+v, failures = %v", step, failures)
			}
		}
	})
}

func TestRestart_KeepsTheServersOfAClientThatCannotStartAgain(t *testing.T) {
	runOnBrokenHost(t, "until its file is repaired", func(h *brokenHost) {
		next := withPods(h.newRevision("c2", "--v=1", ""), "etcd=etcd:3.6.11")
		scheduler := strings.ReplaceAll(h.runtime.APIServerYAML("--kubeconfig=/host/config"), "kube-apiserver", "kube-scheduler")
		next.Manifests = append(next.Manifests, manifestOf(h.t, "kube-scheduler.yaml", scheduler))
		next.Overrides = []nodeselect.Override{guard.Rehearsal.OverrideFor(next.ContentID)}
		h.mustApply(withPods(next), lifecycle.Confirmed)
		h.replaced = nil

		_ = h.restartPods(rollout.Restart{Pods: []string{"kube-system/web"}}, lifecycle.Confirmed)
		if failures := h.Store.State().StartFailures; len(failures) > 0 {
			h.t.Errorf("the restart of another Pod has rehearsed %v", failures)
		}
		wantErrorText(h.t, h.restartPods(renewalOfServer, lifecycle.Held), "kube-scheduler could not start again")
		_ = h.restartPods(rollout.Restart{}, lifecycle.Confirmed)
		h.wantReplaced("web", "web")

		h.writeHostFile("{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}], " +
			"clusters: [{name: c, cluster: {server: 'https://127.0.0.1:6443'}}], users: [{name: u, user: {token: t}}]}")
		_ = h.restartPods(renewalOfServer, lifecycle.Confirmed)
		h.wantReplaced("kube-apiserver")
	})
}
