package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// interruptionHost is a machine with etcd, and an API server that a change of etcd may kill.
type interruptionHost struct {
	*brokenHost
	// pods holds the manifests of the first commit, by file name.
	pods map[string]string

	startedAt     time.Time
	isUnhealthy   bool
	missing       []images.Missing
	imageErr      error
	kills         int
	kubeletStarts int
}

type interruptionNode struct {
	updating
	host *interruptionHost
}

func (n interruptionNode) ProbeAPIServer(context.Context, render.Manifest) (time.Time, bool) {
	return n.host.startedAt, !n.host.isUnhealthy
}

func (n interruptionNode) FindMissingImages(_ context.Context, set render.Manifests) ([]images.Missing, error) {
	if set.Of("kube-apiserver.yaml") == nil {
		return nil, nil
	}
	return n.host.missing, n.host.imageErr
}

// runInterruption starts a host whose manifests have the given pairs of old and new text replaced.
func runInterruption(t *testing.T, name string, edits []string, test func(*interruptionHost)) {
	t.Helper()
	runOnBrokenHost(t, name, func(base *brokenHost) {
		h := &interruptionHost{brokenHost: base, startedAt: time.Now().Add(-time.Hour), kubeletStarts: 1}
		edit := strings.NewReplacer(edits...).Replace
		h.pods = map[string]string{
			"kube-apiserver.yaml": edit(h.runtime.APIServerYAML(fakes.HostFileFlag + ", '--etcd-servers=https://localhost:2379', --v=1")),
			"etcd.yaml":           edit(pod("etcd", "etcd:3.6.11") + "    command: [etcd, '--listen-client-urls=https://0.0.0.0:2379', --max-txn-ops=1]\n"),
			"events.yaml":         edit(pod("events", "etcd:3.6.10") + "    command: [etcd, '--listen-client-urls=https://127.0.0.1:2479', --max-wals=1]\n"),
			"web.yaml":            pod("web", "web:1") + "    args: [--port=1]\n",
		}
		h.setHostFile("{}", 2*time.Hour)
		h.mustApply(h.edit(), lifecycle.Confirmed)
		h.updates()
		h.Node = interruptionNode{h.Node.(updating), h}
		h.rebuild()
		h.Interrupt = func(_ context.Context, m render.Manifest) error {
			if h.kills++; m.Name != "kube-apiserver" {
				h.t.Errorf("Pod %s was killed", m)
			}
			return nil
		}
		test(h)
	})
}

func (h *interruptionHost) setHostFile(content string, age time.Duration) {
	h.writeHostFile(content)
	if err := os.Chtimes(filepath.Join(h.runtime.HostDir, "config"), time.Time{}, time.Now().Add(-age)); err != nil {
		h.t.Fatal(err)
	}
}

// edit returns a revision with the given pairs of old and new text replaced.
func (h *interruptionHost) edit(pairs ...string) state.Revision {
	next := revision(fmt.Sprint("c", 2+len(pairs)))
	for file, text := range h.pods {
		next.Manifests = append(next.Manifests, manifestOf(h.t, file, strings.NewReplacer(pairs...).Replace(text)))
	}
	return withPods(next)
}

func (h *interruptionHost) tuneEtcd(pairs ...string) state.Revision {
	return h.edit(append(pairs, "ops=1", "ops=2")...)
}

// wantKills applies a revision, and checks how often the installed API server is rehearsed and killed.
func (h *interruptionHost) wantKills(next state.Revision, rehearsals, kills int) {
	h.t.Helper()
	var log strings.Builder
	h.Log.(*logrus.Logger).SetOutput(&log)
	if _, err := h.Apply(h.t.Context(), next); err != nil {
		h.t.Fatal(err)
	}
	if got := strings.Count(log.String(), "rehearsed the current Pod"); got != rehearsals || h.kills != kills {
		h.t.Errorf("got %d rehearsals and %d kills, want %d and %d:\n%s", got, h.kills, rehearsals, kills, &log)
	}
}

// beforeWrite runs a function between the preflight checks and the first write.
func (h *interruptionHost) beforeWrite(run func(*interruptionHost)) {
	h.ReadKubeletView = func(context.Context, render.Manifests) *kubeapi.KubeletView {
		run(h)
		return nil
	}
}

func TestRollout_InterruptsOnlyASuitableAPIServer(t *testing.T) {
	for name, tt := range map[string]struct {
		edits []string
		want  int
	}{
		"its member is on loopback":     {want: 1},
		"it uses the member's address":  {[]string{"localhost", "192.0.2.11", "0.0.0.0", "192.0.2.11"}, 1},
		"its member may be elsewhere":   {edits: []string{"localhost", "192.0.2.12"}},
		"it uses a local proxy":         {edits: []string{"localhost:2379", "localhost:23790"}},
		"it has a second member":        {edits: []string{"localhost:2379", "localhost:2379,https://192.0.2.12:2379"}},
		"it has a sidecar":              {edits: []string{"mountPath: /host}]\n", "mountPath: /host}]\n  - {name: kms, image: 'kms:1'}\n"}},
		"the kubelet never restarts it": {edits: []string{"  volumes: [{name: host", "  restartPolicy: Never\n  volumes: [{name: host"}},
	} {
		runInterruption(t, name, tt.edits, func(h *interruptionHost) { h.wantKills(h.tuneEtcd(), tt.want, tt.want) })
	}
}

func TestRollout_InterruptsNoAPIServerThatMayNotReturn(t *testing.T) {
	for name, obstacle := range map[string]func(*interruptionHost){
		"it is unhealthy":           func(h *interruptionHost) { h.isUnhealthy = true },
		"its image needs a pull":    func(h *interruptionHost) { h.missing = []images.Missing{{Cause: images.CausePullAlways}} },
		"its image is unknown":      func(h *interruptionHost) { h.imageErr = errors.New("the runtime is down") },
		"it would load a newer key": func(h *interruptionHost) { h.setHostFile("{}", time.Minute) },
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			obstacle(h)
			h.wantKills(h.tuneEtcd(), 0, 0)
		})
		runInterruption(t, name+" after its rehearsal", nil, func(h *interruptionHost) {
			h.beforeWrite(obstacle)
			h.wantKills(h.tuneEtcd(), 1, 0)
		})
	}
	for name, obstacle := range map[string]func(*interruptionHost){
		"its rehearsal is inconclusive": func(h *interruptionHost) {
			h.runtime.Impair(fakes.Full, time.Hour)
			h.HasConfirmingPeer = true
		},
		"its rehearsal is old": func(h *interruptionHost) { h.beforeWrite(func(*interruptionHost) { time.Sleep(6 * time.Minute) }) },
		"it is held": func(h *interruptionHost) {
			h.hold(func(holds *state.Holds) { holds.Pods = map[string]state.Hold{"kube-system/kube-apiserver": {}} })
		},
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			obstacle(h)
			h.wantKills(h.tuneEtcd(), 1, 0)
		})
	}
	editByHand := func(h *interruptionHost) {
		text := strings.Replace(h.pods["kube-apiserver.yaml"], "--v=1", "--v=9", 1)
		if err := os.WriteFile(filepath.Join(h.dir, "kube-apiserver.yaml"), []byte(text), 0o600); err != nil {
			h.t.Fatal(err)
		}
	}
	runInterruption(t, "it was edited", nil, func(h *interruptionHost) {
		editByHand(h)
		h.wantKills(h.tuneEtcd(), 0, 0)
	})
	runInterruption(t, "it is edited after its rehearsal", nil, func(h *interruptionHost) {
		h.beforeWrite(editByHand)
		h.wantKills(h.tuneEtcd(), 1, 0)
	})
}

func TestRollout_InterruptsTheAPIServerOnlyForSomeChanges(t *testing.T) {
	for name, test := range map[string]func(*interruptionHost){
		"not for other Pods":         func(h *interruptionHost) { h.wantKills(h.edit("port=1", "port=2", "wals=1", "wals=2"), 0, 0) },
		"not for a new Pod":          func(h *interruptionHost) { h.wantKills(withPods(h.edit(), "dns=dns:1"), 0, 0) },
		"not again for another etcd": func(h *interruptionHost) { h.wantKills(h.tuneEtcd("wals=1", "wals=2"), 1, 1) },
		"not for an update in place": func(h *interruptionHost) { h.wantKills(h.edit("3.6.11", "3.6.12"), 0, 0) },
		"for an image that cannot be updated in place": func(h *interruptionHost) {
			h.Mirrors = rollout.UnknownMirrors{}
			h.rebuild()
			h.wantKills(h.edit("3.6.11", "3.6.12"), 1, 1)
		},
		"despite a newer file that the change loads anyway": func(h *interruptionHost) {
			h.setHostFile("{}", time.Minute)
			h.wantKills(h.tuneEtcd("--v=1", "--v=2"), 1, 1)
		},
		"not if the setting is false": func(h *interruptionHost) {
			h.InterruptAPIServer = new(false)
			h.rebuild()
			h.wantKills(h.tuneEtcd(), 0, 0)
		},
		"not without rehearsals": func(h *interruptionHost) {
			h.SkipRehearsals = true
			h.rebuild()
			h.wantKills(h.tuneEtcd(), 0, 0)
		},
		"not for an operator's rollback": func(h *interruptionHost) {
			next := h.tuneEtcd()
			next.Source = state.SourceOperator
			h.wantKills(next, 0, 0)
		},
		"again for an automatic rollback": func(h *interruptionHost) {
			h.judge = unhealthyWith("web:2")
			h.mustApply(h.tuneEtcd("web:1", "web:2"), lifecycle.RolledBack)
			h.wantKills(h.edit(), 0, 2)
		},
		"for a restart": func(h *interruptionHost) {
			_ = h.restartPods(rollout.Restart{Pods: []string{"kube-system/etcd"}}, lifecycle.Confirmed)
			h.wantKills(h.edit(), 0, 1)
		},
	} {
		runInterruption(t, name, nil, test)
	}
}

func TestRollout_RehearsesNoInterruptionWhileWaitingForASnapshot(t *testing.T) {
	fail := func(context.Context, render.Manifest) error { return errors.New("the disk is nearly full") }
	for name, obstacle := range map[string]func(*interruptionHost){
		"it would not fit": func(h *interruptionHost) { h.Etcd.CheckSnapshotSpace = fail },
		"it fails":         func(h *interruptionHost) { h.Etcd.Snapshot = fail },
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.useEtcd(new(member).hooks())
			obstacle(h)
			var log strings.Builder
			h.Log.(*logrus.Logger).SetOutput(&log)
			for range 3 {
				if _, err := h.Apply(h.t.Context(), h.tuneEtcd()); err == nil || !strings.Contains(err.Error(), "nearly full") {
					h.t.Fatalf("Apply() = %v, want a wait for the snapshot", err)
				}
			}
			if got := strings.Count(log.String(), "rehearsed the current Pod"); got > 0 {
				h.t.Errorf("the API server was rehearsed %d times during the wait", got)
			}
			h.useEtcd(new(member).hooks())
			h.wantKills(h.tuneEtcd(), 1, 1)
		})
	}
}
