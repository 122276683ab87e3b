package rollout_test

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const serverFailure = "kube-apiserver could not start again"

func newRenewal(pods ...string) rollout.Restart {
	restart := rollout.Restart{Trigger: state.Trigger{Kind: state.TriggerCertificates}}
	for _, pod := range pods {
		restart.Pods = append(restart.Pods, "kube-system/"+pod)
	}
	return restart
}

// countRehearsals returns how often an installed API server is rehearsed while a function runs.
func (h *brokenHost) countRehearsals(run func()) (count int) {
	var output strings.Builder
	h.Log.(*logrus.Logger).SetOutput(&output)
	run()
	for line := range strings.Lines(output.String()) {
		if strings.Contains(line, "rehearsed the current Pod") && strings.Contains(line, "kube-system/kube-apiserver") {
			count++
		}
	}
	return count
}

// breakServer breaks the API server's file, and lets a renewal find that.
func (h *interruptionHost) breakServer() {
	h.setHostFile("broken", 2*time.Hour)
	wantErrorText(h.t, h.restartPods(renewalOfServer, lifecycle.Held), serverFailure)
}

func TestRollout_KeepsTheOnlyMemberOfAServerThatCannotStartAgain(t *testing.T) {
	const advertised = "--max-txn-ops=1, '--advertise-client-urls=https://192.0.2.11:2379'"
	for _, tt := range []struct {
		name  string
		edits []string
		want  lifecycle.Outcome
	}{
		{name: "its member is on loopback", want: lifecycle.Held},
		{
			name:  "its member has the default listener",
			edits: []string{"'--listen-client-urls=https://0.0.0.0:2379', ", ""}, want: lifecycle.Held,
		},
		{
			name:  "it has two addresses of its member",
			edits: []string{"localhost:2379", "localhost:2379,https://192.0.2.11:2379", "--max-txn-ops=1", advertised}, want: lifecycle.Held,
		},
		{
			name:  "an override names only the member",
			edits: []string{"localhost:2379'", "192.0.2.12:2379', '--etcd-servers-overrides=/events#https://localhost:2379'"}, want: lifecycle.Held,
		},
		{
			name:  "it has a second member",
			edits: []string{"localhost:2379", "localhost:2379,https://192.0.2.12:2379", "--max-txn-ops=1", advertised}, want: lifecycle.Confirmed,
		},
		{name: "its member is elsewhere", edits: []string{"localhost", "192.0.2.12"}, want: lifecycle.Confirmed},
	} {
		runInterruption(t, "a renewal if "+tt.name, tt.edits, func(h *interruptionHost) {
			h.setHostFile("broken", time.Minute)
			_ = h.restartPods(newRenewal("etcd"), tt.want)
		})
		runInterruption(t, "a commit if "+tt.name, tt.edits, func(h *interruptionHost) {
			h.breakServer()
			_ = h.apply(h.tuneEtcd(), tt.want)
		})
	}
	runInterruption(t, "the other Pods restart", nil, func(h *interruptionHost) {
		h.setHostFile("broken", time.Minute)
		h.replaced = nil
		h.recordReplacements()
		_ = h.restartPods(rollout.Restart{}, lifecycle.Confirmed)
		h.wantReplaced("events", "web")
	})
	runInterruption(t, "a commit waits for a failure that it finds itself, without a slot, until the repair", nil, func(h *interruptionHost) {
		h.setHostFile("broken", 2*time.Hour)
		wantErrorText(h.t, h.apply(h.tuneEtcd(), lifecycle.Held), serverFailure)
		fleet := h.among()
		wantErrorText(h.t, h.apply(h.tuneEtcd(), lifecycle.Held), serverFailure)
		fleet.were(h.t, "")
		h.setHostFile("{}", 3*time.Hour)
		h.wantKills(h.tuneEtcd(), 1, 1)
	})
	runInterruption(t, "a commit waits for a failure that is found after its rehearsal", nil, func(h *interruptionHost) {
		h.useEtcd(new(member).hooks())
		h.Etcd.Snapshot = func(context.Context, render.Manifest) error { return errors.New("the disk is nearly full") }
		if _, err := h.Apply(h.t.Context(), h.tuneEtcd()); err == nil || h.Store.State().Rehearsal == nil {
			h.t.Fatalf("Apply() = %v, want a rehearsal and a wait for the snapshot", err)
		}
		h.useEtcd(new(member).hooks())
		h.breakServer()
		wantErrorText(h.t, h.apply(h.tuneEtcd(), lifecycle.Held), serverFailure)
	})
}

func TestRollout_MayEndAServerThatCannotStartAgain(t *testing.T) {
	for name, test := range map[string]func(*interruptionHost){
		"with the printed override": func(h *interruptionHost) {
			next := h.tuneEtcd()
			next.Overrides = parsePrintedOverride(h.t, h.apply(next, lifecycle.Held))
			h.wantKills(next, 0, 0)
		},
		"if it is failing": func(h *interruptionHost) {
			h.markFailing("kube-apiserver.yaml")
			h.wantKills(h.tuneEtcd(), 1, 0)
		},
		"if the commit repairs it": func(h *interruptionHost) {
			h.wantKills(h.tuneEtcd(fakes.HostFileFlag, "--v=2"), 1, 0)
			h.wantNoDelayedCommit()
		},
		"if the commit repairs a known failure": func(h *interruptionHost) {
			h.breakServer()
			h.wantKills(h.tuneEtcd(fakes.HostFileFlag, "--v=2"), 0, 0)
		},
		"without repeating the rehearsal of a repair that has to wait": func(h *interruptionHost) {
			h.breakServer()
			h.useEtcd(new(member).hooks())
			h.Etcd.Snapshot = func(context.Context, render.Manifest) error { return errors.New("the disk is nearly full") }
			_, err := h.Apply(h.t.Context(), h.tuneEtcd(fakes.HostFileFlag, "--v=2"))
			wantErrorText(h.t, err, "nearly full")
			time.Sleep(time.Hour)
			h.breakServer()
			if h.Store.State().Rehearsal == nil {
				h.t.Error("a known failure has outdated the rehearsal")
			}
		},
		"for a restart alone": func(h *interruptionHost) {
			h.IsAlone = alwaysAlone
			_ = h.restartPods(newRenewal("etcd"), lifecycle.Confirmed)
			h.wantKills(h.edit(), 0, 0)
			h.wantNoDelayedCommit()
		},
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.setHostFile("broken", 2*time.Hour)
			test(h)
		})
	}
}

func (h *brokenHost) wantNoDelayedCommit() {
	h.t.Helper()
	for _, failure := range h.Store.State().StartFailures {
		if failure.WaitingDigest != "" {
			h.t.Errorf("failure = %+v, want none that delays a commit", failure)
		}
	}
}

func TestRestart_RehearsesTheAPIServerOnce(t *testing.T) {
	for _, tt := range []struct {
		name      string
		restart   rollout.Restart
		isFull    bool
		wantKills int
	}{
		{name: "for a renewal of both Pods", restart: newRenewal("etcd", "kube-apiserver"), wantKills: 1},
		{name: "for a renewal of all Pods", restart: newRenewal("etcd", "kube-apiserver", "kube-scheduler"), wantKills: 1},
		{name: "for a renewal of etcd", restart: newRenewal("etcd"), wantKills: 1},
		{name: "even without a verdict", restart: newRenewal("etcd", "kube-apiserver"), isFull: true},
	} {
		runInterruption(t, tt.name, nil, func(h *interruptionHost) {
			h.pods["kube-scheduler.yaml"] = strings.ReplaceAll(h.runtime.APIServerYAML("--v=1"), "kube-apiserver", "kube-scheduler")
			h.mustApply(h.edit(), lifecycle.Confirmed)
			if tt.isFull {
				h.runtime.Impair(fakes.Full, time.Hour)
			}
			rehearsals := h.countRehearsals(func() { _ = h.restartPods(tt.restart, lifecycle.Confirmed) })
			if rehearsals != 1 || h.kills != tt.wantKills {
				h.t.Errorf("got %d rehearsals and %d kills, want 1 and %d", rehearsals, h.kills, tt.wantKills)
			}
		})
	}
	runInterruption(t, "and not at all for another Pod", nil, func(h *interruptionHost) {
		if got := h.countRehearsals(func() { _ = h.restartPods(newRenewal("web", "events"), lifecycle.Confirmed) }); got != 0 {
			h.t.Errorf("got %d rehearsals", got)
		}
	})
}

func TestRollout_RemembersAFailureWhileSomethingWaitsForIt(t *testing.T) {
	for _, tt := range []struct {
		name, pendingPod string
		hasCommit        bool
		age              time.Duration
		want             int
	}{
		{name: "it is recent", want: 1},
		{name: "its own restart", age: time.Hour, pendingPod: "kube-system/kube-apiserver", want: 1},
		{name: "the restart of its member", age: time.Hour, pendingPod: "kube-system/etcd", want: 1},
		{name: "a commit", age: time.Hour, hasCommit: true, want: 1},
		{name: "the restart of another Pod", age: time.Hour, pendingPod: "kube-system/web"},
	} {
		runInterruption(t, tt.name, nil, func(h *interruptionHost) {
			h.breakServer()
			next := h.tuneEtcd()
			if tt.hasCommit {
				_ = h.apply(next, lifecycle.Held)
			}
			time.Sleep(tt.age)
			err := h.PruneStartFailures(&next.Origin, []string{tt.pendingPod})
			if failures := h.Store.State().StartFailures; err != nil || len(failures) != tt.want {
				h.t.Errorf("failures = %v (%v), want %d", failures, err, tt.want)
			}
		})
	}
}

func TestRollout_EndsNoLeaderThatIsKnownNotToStart(t *testing.T) {
	const kubeconfig = "{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}], " +
		"clusters: [{name: c, cluster: {server: 'https://127.0.0.1:6443'}}], users: [{name: u, user: {token: t}}]}"
	newRevision := func(h *brokenHost, commit, behavior, schedulerFlags string) state.Revision {
		next := h.newRevision(commit, "--v=1", behavior)
		if schedulerFlags != "" {
			scheduler := strings.ReplaceAll(h.runtime.APIServerYAML(schedulerFlags), "kube-apiserver", "kube-scheduler")
			next.Manifests = append(next.Manifests, manifestOf(h.t, "kube-scheduler.yaml", scheduler))
		}
		return withPods(next)
	}
	const flag = "--kubeconfig=/host/config"
	for name, test := range map[string]func(*brokenHost){
		"a commit for its API server waits until the repair": func(h *brokenHost) {
			next := newRevision(h, "c3", "", flag)
			wantErrorText(h.t, h.apply(next, lifecycle.Held), "kube-scheduler could not start again")
			h.wantReplaced()
			h.writeHostFile(kubeconfig)
			_ = h.apply(next, lifecycle.Confirmed)
		},
		"a retry without a repair does not end the wait": func(h *brokenHost) {
			next := newRevision(h, "c3", "", flag)
			_ = h.apply(next, lifecycle.Held)
			if _, err := h.Retry(nil); err != nil {
				h.t.Fatal(err)
			}
			_ = h.apply(next, lifecycle.Held)
		},
		"a retry forgets a failure that delays no commit": func(h *brokenHost) {
			if _, err := h.Retry(nil); err != nil || len(h.Store.State().StartFailures) > 0 {
				h.t.Errorf("failures = %v (%v), want none", h.Store.State().StartFailures, err)
			}
		},
		"the printed override ends the wait": func(h *brokenHost) {
			next := newRevision(h, "c3", "", flag)
			next.Overrides = parsePrintedOverride(h.t, h.apply(next, lifecycle.Held))
			_ = h.apply(next, lifecycle.Confirmed)
		},
		"a leader that is failing delays nothing": func(h *brokenHost) {
			h.markFailing("kube-scheduler.yaml")
			_ = h.apply(newRevision(h, "c3", "", flag), lifecycle.Confirmed)
		},
		"a commit for another Pod passes": func(h *brokenHost) {
			_ = h.apply(withPods(newRevision(h, "c2", "", flag), "dns=dns:1"), lifecycle.Confirmed)
		},
		"a commit that also removes the leader needs only the override for that": func(h *brokenHost) {
			next := newRevision(h, "c3", "", "")
			next.Overrides = parsePrintedOverride(h.t, h.apply(next, lifecycle.Refused))
			_ = h.apply(next, lifecycle.Confirmed)
		},
		"a commit that also repairs the leader passes": func(h *brokenHost) {
			_ = h.apply(newRevision(h, "c3", "", "--master=https://192.0.2.1:6443"), lifecycle.Confirmed)
		},
		"a bad commit is refused": func(h *brokenHost) {
			_ = h.apply(newRevision(h, "c3", fakes.BehaviorBadFile, flag), lifecycle.Refused)
		},
	} {
		runOnBrokenHost(t, name, func(h *brokenHost) {
			h.writeHostFile(kubeconfig)
			h.mustApply(newRevision(h, "c2", "", flag), lifecycle.Confirmed)
			h.writeHostFile("broken")
			_ = h.restartPods(newRenewal("kube-scheduler"), lifecycle.Held)
			h.replaced = nil
			test(h)
		})
	}
}

// fixedPortHost gives each temporary API server the same port.
type fixedPortHost struct {
	fakes.HostFileKubelet
	port int
}

func (h fixedPortHost) FreePort() (int, error) { return h.port, nil }

func TestRollout_DoesNotWaitForAFileThatTheCommitReplaces(t *testing.T) {
	// This server is ready, but denies nothing. That check fails with all manifests, so it has no verdict.
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "{}")
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	runOnBrokenHost(t, "although a check has no verdict", func(h *brokenHost) {
		_ = h.restartPods(renewalOfServer, lifecycle.Held)
		rehearser := h.Rehearser.(*rehearsal.Rehearser)
		rehearser.Host = fixedPortHost{HostFileKubelet: h.runtime, port: server.Listener.Addr().(*net.TCPAddr).Port}
		rehearser.Cluster = &rehearsal.Cluster{
			NodeName:         "cp-1",
			NewKubeletClient: func(string) (kubeapi.Client, error) { return kubeapi.Client{}, errors.New("it has no kubeconfig") },
		}
		_ = h.apply(h.newRevision("c2", fakes.HostFileFlag, ""), lifecycle.Held)
		_ = h.apply(h.newRevision("c3", "--v=1", ""), lifecycle.Confirmed)
		if last := h.Store.State().Rehearsal; last == nil || len(last.Inconclusive) == 0 {
			h.t.Errorf("rehearsal = %+v, want an inconclusive one", last)
		}
	})
}
