package agent_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
)

// podScript returns the state of a Pod. Its age counts from the first observation of its manifest.
type podScript func(pod, version string, age time.Duration) health.PodObservation

// scriptedSite is a node whose Pods kube-scheduler and vip follow a script. Only the scheduler has several versions.
type scriptedSite struct {
	*audited
	observedNode
	requests chan struct{}
	script   podScript

	mutex  sync.Mutex
	seenAt map[string]time.Time
}

// startScriptedSite returns a node that has confirmed version 1. It must run in a synctest bubble.
func startScriptedSite(t *testing.T, script podScript) *scriptedSite {
	t.Helper()
	s := &scriptedSite{
		audited: newAudited(t), requests: make(chan struct{}, 1), script: script, seenAt: map[string]time.Time{},
	}
	s.forAgent.Node = s
	s.forAgent.DirWatcher = neverChanges
	s.forRollout.Node = scriptedKubelet{node: &s.node, site: s}
	s.put("pods/kustomization.yaml", "namespace: kube-system\nresources: [kube-scheduler.yaml, vip.yaml]\n")
	s.putVersion("vip", "1")
	s.rebuild()
	t.Cleanup(wait.Go(t.Context(), func(ctx context.Context) {
		s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(24 * time.Hour)}, s.requests)
	}))
	synctest.Wait()
	s.pushScheduler("1")
	return s
}

func (s *scriptedSite) ObservePods(_ context.Context, installed render.Manifests) ([]health.PodObservation, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	var observations []health.PodObservation
	for _, m := range installed {
		if s.seenAt[m.Digest].IsZero() {
			s.seenAt[m.Digest] = time.Now()
		}
		version := strings.TrimPrefix(m.Pod.Spec.Containers[0].Command[1], "--v=")
		observation := s.script(m.Pod.Name, version, time.Since(s.seenAt[m.Digest]))
		observation.Manifest = m
		observations = append(observations, observation)
	}
	return observations, nil
}

// scriptedKubelet lets every change succeed, but tells it which Pods lack their server at its start.
type scriptedKubelet struct {
	*node
	site *scriptedSite
}

func (k scriptedKubelet) UnhealthyPods(ctx context.Context, pods render.Manifests) (map[string]string, error) {
	observations, err := k.site.ObservePods(ctx, pods)
	unhealthy := map[string]string{}
	for _, observation := range observations {
		if observation.LacksServer {
			unhealthy[observation.Manifest.File] = observation.Problem
		}
	}
	return unhealthy, err
}

func (s *scriptedSite) putVersion(pod, version string) {
	s.put("pods/"+pod+".yaml", fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %[1]s}\nspec:\n"+
		"  containers: [{name: a, image: '%[1]s:v1.37.2', command: [%[1]s, --v=%[2]s]}]\n", pod, version))
}

// pushScheduler returns the commit once the node has confirmed it.
func (s *scriptedSite) pushScheduler(version string) string {
	s.putVersion("kube-scheduler", version)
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

func (s *scriptedSite) suspectCommit() string {
	if regression := s.Status().Regression; regression != nil {
		return regression.Commit
	}
	return ""
}

var withoutServer = health.PodObservation{Problem: "it is not ready", LacksServer: true}

// observeCrashLoop follows the kubelet's backoff. The runs last for the given times, of which the last one repeats.
func observeCrashLoop(age time.Duration, runs ...time.Duration) (observation health.PodObservation) {
	backoff := 10 * time.Second
	for exit := runs[0]; age >= exit; {
		if age < exit+backoff {
			observation.Problem = "CrashLoopBackOff"
			break
		}
		observation.Restarts++
		exit += backoff + runs[min(int(observation.Restarts), len(runs)-1)]
		backoff = min(2*backoff, 5*time.Minute)
	}
	return observation
}

func TestAgent_BlamesNoCommitFromBeforeAnOutageForALaterManifest(t *testing.T) {
	for name, hasReturned := range map[string]bool{"the Pod is still down as the commit begins": false, "it has returned": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var isDown, wasKilled atomic.Bool
				s := startScriptedSite(t, func(pod, version string, _ time.Duration) health.PodObservation {
					switch {
					case version == "3":
						return health.PodObservation{Restarts: 1, WasOOMKilled: !wasKilled.Swap(true)}
					case pod == "kube-scheduler" && isDown.Load():
						return withoutServer
					}
					return health.PodObservation{}
				})
				good := s.pushScheduler("2")
				sleepAndSettle(20 * time.Minute)
				isDown.Store(true)
				sleepAndSettle(5 * time.Minute)
				isDown.Store(!hasReturned)
				sleepAndSettle(30 * time.Second)
				starving := s.pushScheduler("3")

				for _, delay := range []time.Duration{0, 3 * time.Hour} {
					sleepAndSettle(delay)
					suspect := s.suspectCommit()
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

// If the fix exits before the first check, its own failure replaces the first one in a single check.
func TestAgent_SuspectsAFixThatCrashesToo(t *testing.T) {
	for name, firstRun := range map[string]time.Duration{"it exits before the first check": 0, "it exits later": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startScriptedSite(t, func(_, version string, age time.Duration) health.PodObservation {
					switch version {
					case "2":
						return observeCrashLoop(age, 30*time.Second, 20*time.Second)
					case "3":
						return observeCrashLoop(age, firstRun, 12*time.Second, 12*time.Second, 40*time.Second)
					}
					return health.PodObservation{}
				})
				bad := s.pushScheduler("2")
				sleepAndSettle(8 * time.Minute)
				if got := s.suspectCommit(); got != bad {
					t.Fatalf("the suspect is %q, want %s", got, bad)
				}
				s.pushScheduler("3")
				sleepAndSettle(15 * time.Minute)
				if s.suspectCommit() == "" {
					t.Errorf("the Pod keeps crashing, but no commit is suspect: %+v", s.Store.LastSync().Pods)
				}
			})
		})
	}
}

func TestAgent_BlamesACommitWhileAnotherPodLacksItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startScriptedSite(t, func(pod, version string, age time.Duration) health.PodObservation {
			switch {
			case pod == "vip":
				return withoutServer
			case version == "2":
				return observeCrashLoop(age, 30*time.Second, 20*time.Second)
			}
			return health.PodObservation{}
		})
		sleepAndSettle(5 * time.Minute)
		bad := s.pushScheduler("2")
		sleepAndSettle(8 * time.Minute)
		if got := s.suspectCommit(); got != bad {
			t.Errorf("the suspect is %q, want %s: %+v", got, bad, s.Store.LastSync().Pods)
		}
	})
}
