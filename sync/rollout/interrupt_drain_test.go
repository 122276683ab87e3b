package rollout_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// drainingHost is a timedHost with a rollout slot, and with two peers that use the restart lock.
type drainingHost struct {
	*timedHost
	// writtenAt holds when the change has first written each file.
	writtenAt map[string]time.Time
	// onDrain is called when it first writes the API server.
	onDrain func()
	// peerDownUntil is when the API server of the second node is ready again.
	peerDownUntil time.Time
}

func (h *drainingHost) RoundTrip(request *http.Request) (*http.Response, error) {
	status := http.StatusOK
	if request.URL.Hostname() == "192.0.2.2" && time.Now().Before(h.peerDownUntil) {
		status = http.StatusInternalServerError
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(""))}, nil
}

func runDrain(t *testing.T, name, flag string, test func(*drainingHost)) {
	t.Helper()
	runTimedInterruption(t, name, func(timed *timedHost) {
		h := &drainingHost{timedHost: timed, writtenAt: map[string]time.Time{}, onDrain: func() {}}
		h.joinCluster()
		h.among()
		encode := h.Dir.Encode
		h.Dir.Encode = func(m render.Manifest, attempt int) []byte {
			if h.writtenAt[m.File].IsZero() && h.Store.State().InProgress != nil {
				if h.writtenAt[m.File] = time.Now(); m.File == serverFile {
					h.onDrain()
				}
			}
			defer h.runtime.NotifyChange()
			return encode(m, attempt)
		}
		test(h)
	},
		"--v=1", "--v=1, "+flag,
		"https://", "http://",
		"spec:\n  containers:", "spec:\n  hostNetwork: true\n  containers:",
		// The peers are those of the only etcd.
		"etcd:3.6.10", "events:1", "[etcd, '--listen-client-urls=https://127.0.0.1:2479',", "[events,")
}

func (h *drainingHost) joinCluster() {
	members := &fakes.Etcd{}
	member := h.read("etcd.yaml")
	var trackers []*peers.Tracker
	for node := range 3 {
		dir := h.t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, member.File), member.Data, 0o600); err != nil {
			h.t.Fatal(err)
		}
		kubelet := fakes.NewKubelet(dir)
		kubelet.CountStaticPods()
		members.Add(kubelet, member.File)
		client := etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: members.Connect(node)})
		trackers = append(trackers, peers.New(peers.Config{Etcd: client, Transport: h, File: filepath.Join(h.t.TempDir(), "peers.json")}))
	}
	time.Sleep(time.Minute) // The members start.
	for _, tracker := range trackers {
		tracker.Observe(h.t.Context(), render.Manifests{member, h.read(serverFile)}.ListPods())
	}
	h.Cluster.Peers = trackers[0]
	h.rebuild()
}

func (h *drainingHost) allowUpdatesInPlace() {
	node := h.Node.(timedNode)
	node.uid = func(render.Manifest) (string, error) { return "u1", nil }
	h.Node = node
	h.rebuild()
}

func (h *drainingHost) wantDrain(want time.Duration) {
	h.t.Helper()
	if got := h.writtenAt["etcd.yaml"].Sub(h.writtenAt[serverFile]); got != want {
		h.t.Errorf("etcd was written %s after the API server, want %s", got, want)
	}
}

func TestRollout_DrainsTheAPIServerBeforeItStopsEtcd(t *testing.T) {
	for flag, want := range map[string]time.Duration{
		"--shutdown-delay-duration=2s":  3 * time.Second,
		"--shutdown-delay-duration=70s": 4 * time.Second,
		"--profiling=false":             0,
	} {
		runDrain(t, flag, flag, func(h *drainingHost) {
			h.allowUpdatesInPlace()
			h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
			h.wantDrain(want)
			if etcd, server := h.startOf("etcd.yaml"), h.startOf(serverFile); server < etcd {
				h.t.Errorf("the API server started %s before etcd", etcd-server)
			}
		})
	}
}

func TestRollout_DrainsTheAPIServerForAnImageThatCannotBeUpdatedInPlace(t *testing.T) {
	runDrain(t, "the kubelet would replace the Pod", "--shutdown-delay-duration=2s", func(h *drainingHost) {
		h.mustApply(h.edit("3.6.11", "3.6.12"), lifecycle.Confirmed)
		h.wantDrain(3 * time.Second)
	})
}

func TestRollout_StopsNoEtcdOnOutdatedChecksAfterADrain(t *testing.T) {
	const flag = "--shutdown-delay-duration=3s"
	runDrain(t, "a peer fails during the drain", flag, func(h *drainingHost) {
		h.onDrain = func() { h.peerDownUntil = time.Now().Add(time.Minute) }
		var log strings.Builder
		h.Log.(*logrus.Logger).SetOutput(&log)
		h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
		if drains := strings.Count(log.String(), "letting the clients leave"); drains != 1 {
			h.t.Errorf("got %d drains, want one", drains)
		}
		if written := h.writtenAt["etcd.yaml"]; written.Before(h.peerDownUntil) {
			h.t.Errorf("etcd was written %s before the peer was back", h.peerDownUntil.Sub(written))
		}
	})
	runDrain(t, "the kubelet restarts during the drain", flag, func(h *drainingHost) {
		h.onDrain = func() { h.kubeletStarts++ }
		h.mustApply(h.tuneEtcd(), lifecycle.RolledBack, "the kubelet has just restarted")
		if !h.writtenAt["etcd.yaml"].IsZero() || len(h.Store.State().Rejected) > 0 {
			h.t.Errorf("etcd was written at %s, and the node blocks %v", h.writtenAt["etcd.yaml"], h.Store.State().Rejected)
		}
	})
}

func TestRollout_UsesADrainOnlyForTheWriteThatFollowsIt(t *testing.T) {
	const flag = "--shutdown-delay-duration=3s"
	runDrain(t, "the API server may no longer return after a wait for a peer", flag, func(h *drainingHost) {
		h.onDrain = func() {
			h.peerDownUntil = time.Now().Add(time.Minute)
			h.isUnhealthy = true
		}
		h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
		if h.kills > 0 {
			h.t.Errorf("the API server was killed %d times", h.kills)
		}
	})
	runDrain(t, "a commit for another Pod replaces the change", flag, func(h *drainingHost) {
		ctx, cancel := context.WithCancel(h.t.Context())
		defer cancel()
		h.onDrain = cancel
		if outcome, err := h.Apply(ctx, h.tuneEtcd()); outcome != lifecycle.Interrupted {
			h.t.Fatalf("Apply() = %s, %v; want an interruption", outcome, err)
		}
		h.mustApply(h.edit("--port=1", "--port=2"), lifecycle.Confirmed)
		if h.kills > 0 {
			h.t.Errorf("the API server was killed %d times", h.kills)
		}
	})
}

func TestRollout_DrainsNoAPIServerForAKubeletThatHasJustRestarted(t *testing.T) {
	runDrain(t, "after it has answered", "--shutdown-delay-duration=3s", func(h *drainingHost) {
		h.beforeWrite(func(h *interruptionHost) {
			h.answers = func(context.Context) error {
				h.kubeletStarts++
				return nil
			}
		})
		h.mustApply(h.tuneEtcd(), lifecycle.Confirmed)
		if written := h.writtenAt[serverFile]; !written.IsZero() || h.kills > 0 {
			h.t.Errorf("got %d kills, and a write of the API server at %s", h.kills, written)
		}
	})
}

func TestRollout_DrainsNoAPIServerWhoseEtcdIsNotReplaced(t *testing.T) {
	for name, prepare := range map[string]func(*drainingHost) state.Revision{
		"it is updated in place": func(h *drainingHost) state.Revision {
			h.InterruptAPIServer = new(true)
			h.allowUpdatesInPlace()
			h.judge = unhealthyWith("none")
			return h.edit("3.6.11", "3.6.12")
		},
		"it is removed": func(h *drainingHost) state.Revision {
			next := h.edit()
			next.Manifests = manifestset.WithoutFiles(next.Manifests, []string{"etcd.yaml"})
			return h.override(withPods(next))
		},
		"another tool has upgraded it": func(h *drainingHost) state.Revision {
			h.ReadKubeletView = func(context.Context, render.Manifests) *kubeapi.KubeletView {
				h.write("etcd.yaml", strings.Replace(h.pods["etcd.yaml"], "3.6.11", "3.7.0", 1))
				return nil
			}
			return h.tuneEtcd()
		},
	} {
		runDrain(t, name, "--shutdown-delay-duration=3s", func(h *drainingHost) {
			outcome, err := h.Apply(h.t.Context(), prepare(h))
			if !h.writtenAt[serverFile].IsZero() || h.kills > 0 || outcome == lifecycle.Refused || outcome == lifecycle.Held {
				h.t.Errorf("Apply() = %s, %v, with a write of the API server at %s", outcome, err, h.writtenAt[serverFile])
			}
		})
	}
}
