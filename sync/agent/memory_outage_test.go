package agent_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
)

// outageSite is a node whose scheduler may lack its API server. The scheduler's version 3 runs out of memory once.
type outageSite struct {
	*audited
	observedNode
	requests chan struct{}

	mutex     sync.Mutex
	isDown    bool
	wasKilled bool
}

func (s *outageSite) setDown(isDown bool) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.isDown = isDown
}

func (s *outageSite) ObservePods(_ context.Context, installed render.Manifests) ([]health.PodObservation, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	observation := health.PodObservation{Manifest: installed[0]}
	switch {
	case installed[0].Pod.Spec.Containers[0].Command[1] == "--v=3":
		observation.Restarts = 1
		observation.WasOOMKilled = !s.wasKilled
		s.wasKilled = true
	case s.isDown:
		observation.Problem = "it is not ready"
		observation.LacksServer = true
	}
	return []health.PodObservation{observation}, nil
}

type outageKubelet struct {
	*node
	site *outageSite
}

func (k outageKubelet) UnhealthyPods(context.Context, render.Manifests) (map[string]string, error) {
	k.site.mutex.Lock()
	defer k.site.mutex.Unlock()
	if k.site.isDown {
		return map[string]string{"kube-scheduler.yaml": "it is not ready"}, nil
	}
	return nil, nil
}

// pushScheduler returns the commit once the node has confirmed it.
func (s *outageSite) pushScheduler(version string) string {
	s.put("pods/scheduler.yaml", fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: kube-scheduler}\nspec:\n"+
		"  containers: [{name: a, image: 'kube-scheduler:v1.37.2', command: [kube-scheduler, --v=%s]}]\n", version))
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "-m", "Version "+version)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
	wait.Wake(s.requests)
	sleepAndSettle(time.Minute)
	if !strings.Contains(s.file("kube-scheduler.yaml"), "--v="+version) {
		s.t.Fatalf("version %s was not applied:\n%s", version, s.log.String())
	}
	return s.Store.State().Confirmed.Commit
}

func TestAgent_BlamesNoCommitFromBeforeAnOutageForALaterManifest(t *testing.T) {
	for name, hasReturned := range map[string]bool{"the Pod is still down as the commit begins": false, "it has returned": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &outageSite{audited: newAudited(t), requests: make(chan struct{}, 1)}
				s.forAgent.Node = s
				s.forAgent.DirWatcher = neverChanges
				s.forRollout.Node = outageKubelet{node: &s.node, site: s}
				s.put("pods/kustomization.yaml", "namespace: kube-system\nresources: [scheduler.yaml]\n")
				s.rebuild()
				defer wait.Go(t.Context(), func(ctx context.Context) {
					s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(24 * time.Hour)}, s.requests)
				})()
				synctest.Wait()
				s.pushScheduler("1")
				good := s.pushScheduler("2")
				sleepAndSettle(20 * time.Minute)
				s.setDown(true)
				sleepAndSettle(5 * time.Minute)
				s.setDown(!hasReturned)
				sleepAndSettle(30 * time.Second)
				starving := s.pushScheduler("3")

				for _, delay := range []time.Duration{0, 3 * time.Hour} {
					sleepAndSettle(delay)
					var suspect string
					if regression := s.Status().Regression; regression != nil {
						suspect = regression.Commit
					}
					if suspect == good {
						t.Errorf("after %s, the commit from before the outage is suspect: %+v", delay, s.Store.LastSync().Warnings)
					}
					if hasReturned && suspect != starving {
						t.Errorf("after %s, the suspect is %q, want %s", delay, suspect, starving)
					}
				}
			})
		})
	}
}
