package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// slowFetchTime is how long a slowSource takes for each fetch.
const slowFetchTime = 5 * time.Minute

// slowSource delays the fetches from a real repository while isSlow is set.
type slowSource struct {
	agent.Source
	isSlow atomic.Bool
}

func (s *slowSource) Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error) {
	if s.isSlow.Load() && !wait.Sleep(ctx, slowFetchTime) {
		return nil, ctx.Err()
	}
	return s.Source.Fetch(ctx, after)
}

// runDaemon starts a new agent in a synctest bubble, and returns a function that requests a sync.
func (s *site) runDaemon() (requestSync func()) {
	s.forAgent.DirWatcher = neverChanges
	s.MaxPollDuration = 2 * slowFetchTime
	s.rebuild()
	requests := make(chan struct{}, 1)
	s.t.Cleanup(wait.Go(s.t.Context(), func(ctx context.Context) {
		s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(time.Hour)}, requests)
	}))
	synctest.Wait()
	return func() { wait.Wake(requests) }
}

func (s *site) removeFile(path string) {
	s.t.Helper()
	if err := os.Remove(path); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) removeProxy() { s.removeFile(filepath.Join(s.dir, "proxy.yaml")) }

// sleepAndSettle returns once the agent has done all that is due within a duration.
func sleepAndSettle(duration time.Duration) {
	time.Sleep(duration)
	synctest.Wait()
}

// memberWithoutData is an etcd member of which there is nothing to save.
type memberWithoutData struct{ etcddata.Disconnected }

func (memberWithoutData) Snapshot(context.Context, render.Manifest) error { return nil }

// newBusyEtcd returns a cluster that cannot spare a member before a time.
func newBusyEtcd(until time.Time) *stopgate.Etcd {
	return &stopgate.Etcd{
		TimeSliceDelay: func(context.Context, *corev1.Pod) time.Duration { return 0 },
		CheckRestart: func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
			if time.Now().Before(until) {
				return []guard.Objection{{Rule: guard.EtcdHealth, Reason: "another member is restarting"}}, nil
			}
			return nil, nil
		},
	}
}

func TestAgent_WorksWhileGitHangs(t *testing.T) {
	for name, play := range map[string]func(*testing.T, *repairSite, *slowSource){
		"a missing manifest and a missing file are restored": func(_ *testing.T, s *repairSite, _ *slowSource) {
			s.runDaemon()
			s.removeProxy()
			sleepAndSettle(2 * time.Second)
			s.wantProxy("a:1")
			s.removeFile(s.pathOf("etcd"))
			sleepAndSettle(15 * time.Second)
			s.wantFile("etcd", "etcd-1")
		},
		"an edit waits ten seconds for its commit": func(_ *testing.T, s *repairSite, _ *slowSource) {
			s.runDaemon()
			s.editProxy()
			sleepAndSettle(8 * time.Second)
			s.wantProxy("a:2")
			sleepAndSettle(4 * time.Second)
			s.wantProxy("a:1")
		},
		"a held node is not repaired": func(_ *testing.T, s *repairSite, _ *slowSource) {
			s.runDaemon()
			s.holdNode()
			s.editProxy()
			sleepAndSettle(time.Minute)
			s.wantProxy("a:2")
		},
		"repeated drift does not starve the poll": func(t *testing.T, s *repairSite, _ *slowSource) {
			s.pushPod("etcd", "a:2", "etcd-1")
			s.runDaemon()
			for range 4 {
				s.removeProxy()
				sleepAndSettle(slowFetchTime/4 + time.Second)
				s.wantProxy("a:1")
			}
			if !strings.Contains(s.file("etcd.yaml"), "image: a:2") {
				t.Errorf("the commit was not applied\n%s", s.log.String())
			}
		},
		"a maintenance begins": func(t *testing.T, s *repairSite, _ *slowSource) {
			requestSync := s.runDaemon()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			_, err := s.Requests.AwaitMaintenance(ctx, control.MaintenanceRequest{Reason: "reboot"}, requestSync, func(string) {})
			if err != nil || s.Store.Holds().Maintenance == nil {
				t.Errorf("the node is not in maintenance: %v", err)
			}
		},
		"an operator rolls back": func(_ *testing.T, s *repairSite, _ *slowSource) {
			previous := s.Store.State().Confirmed.Digest
			s.pushPod("proxy", "a:2", "proxy-1")
			s.sync(lifecycle.Confirmed)
			s.runDaemon()
			s.hold(at(previous))
			s.Requests.RecheckHolds()
			sleepAndSettle(2 * time.Second)
			s.wantProxy("a:1")
		},
		"an operator's rollback is tried again once etcd allows it": func(_ *testing.T, s *repairSite, _ *slowSource) {
			s.pushPod("etcd", "etcd:3.6.1", "etcd-1")
			s.sync(lifecycle.Confirmed)
			previous := s.Store.State().Confirmed.Digest
			s.pushPod("etcd", "etcd:3.6.1", "etcd-2")
			s.sync(lifecycle.Confirmed)
			s.hold(at(previous))
			s.forRollout.Etcd = memberWithoutData{}
			s.forRollout.Cluster.Etcd = newBusyEtcd(time.Now().Add(time.Minute))
			s.runDaemon()
			s.wantFile("etcd", "etcd-2")
			sleepAndSettle(2 * time.Minute)
			s.wantFile("etcd", "etcd-1")
		},
		"the last check before a change hangs": func(_ *testing.T, s *repairSite, source *slowSource) {
			source.isSlow.Store(false)
			s.pushPod("etcd", "a:2", "etcd-1")
			s.node.pull = func(context.Context, render.Manifests) error {
				if !source.isSlow.Swap(true) {
					time.Sleep(time.Minute) // The poll is now too old to rely on.
				}
				return nil
			}
			s.runDaemon()
			sleepAndSettle(2 * time.Minute)
			s.removeProxy()
			sleepAndSettle(3 * time.Second)
			s.wantProxy("a:1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRepairSite(t)
				source := &slowSource{Source: s.Poller.Source}
				source.isSlow.Store(true)
				s.Poller.Source = source
				play(t, s, source)
			})
		})
	}
}

func TestAgent_IsUnhealthyWithoutAManifest(t *testing.T) {
	s := newRepairSite(t)
	s.holdNode()
	s.removeProxy()
	s.restartAndReconcile(agent.TriggerDrift)
	if got := s.Status().Health; got != status.Unhealthy {
		t.Errorf("without the manifest, the node is %s", got)
	}
	s.release()
	s.restartAndReconcile(agent.TriggerDrift)
	if got := s.Status().Health; got == status.Unhealthy {
		t.Errorf("after the repair, the node is %s", got)
	}
}
