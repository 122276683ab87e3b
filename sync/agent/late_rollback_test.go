package agent_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
)

const (
	serverFile          = "kube-apiserver.yaml"
	serverKustomization = "namespace: kube-system\nresources: [server.yaml]\nconfigMapGenerator: [{name: audit, literals: [policy=a]}]\n"
)

// crashingSite is a node with a running agent, whose API server and etcd behave as a test tells them. It needs a synctest bubble.
type crashingSite struct {
	*audited
	observedNode
	source    *slowSource
	requests  chan struct{}
	stopAgent func()

	mutex sync.Mutex
	crashingState
}

type crashingState struct {
	exits                                int32
	sandbox                              time.Time
	isDown, hasUnknownExits, isUnwatched bool
	isEtcdDown, lacksServer              bool
	etcdLatency                          time.Duration
	reads                                int
	isPaused, isClusterDown              bool
	pausedGroup                          string
}

func (s *crashingSite) set(change func(*crashingState)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	change(&s.crashingState)
}

func (s *crashingSite) ObservePods(_ context.Context, installed render.Manifests) ([]health.PodObservation, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.isUnwatched {
		return nil, errors.New("the kubelet does not respond")
	}
	server := health.PodObservation{Manifest: *installed.Of(serverFile), StartedAt: s.sandbox, Restarts: s.exits, ServerExits: new(s.exits)}
	server.LacksServer = s.lacksServer
	if s.isDown {
		server.Problem = "it is not ready"
	}
	if s.hasUnknownExits {
		server.ServerExits = nil
	}
	return []health.PodObservation{server}, nil
}

type crashingEtcd struct {
	etcddata.Member
	site *crashingSite
}

func (m crashingEtcd) HasExternalQuorum(ctx context.Context, _ etcd.Storage) bool {
	m.site.mutex.Lock()
	m.site.reads++
	current := m.site.crashingState
	m.site.mutex.Unlock()
	return wait.Sleep(ctx, current.etcdLatency) && !current.isEtcdDown
}

type pausingFleet struct {
	agent.Fleet
	site *crashingSite
}

func (f pausingFleet) IsPaused(_ context.Context, group string) (bool, error) {
	f.site.mutex.Lock()
	defer f.site.mutex.Unlock()
	if f.site.isClusterDown {
		return false, errors.New("connection refused")
	}
	return f.site.isPaused || (group != "" && group == f.site.pausedGroup), nil
}

// newCrashingSite returns a node that has just confirmed the version "2" of its API server, by a commit with the given message.
func newCrashingSite(t *testing.T, message string) *crashingSite {
	s := &crashingSite{audited: newAudited(t), requests: make(chan struct{}, 1)}
	s.source = &slowSource{Source: s.Poller.Source}
	s.Poller.Source = s.source
	s.forAgent.Node = s
	s.forAgent.Fleet = pausingFleet{Fleet: agent.NoFleet, site: s}
	s.forAgent.DirWatcher = neverChanges
	s.forRollout.Etcd = crashingEtcd{Member: etcddata.Disconnected{}, site: s}
	s.forRollout.Cluster.Etcd = newBusyEtcd(time.Time{})
	s.MaxPollDuration = 2 * slowFetchTime
	s.put("pods/kustomization.yaml", serverKustomization)
	s.startAgent()
	t.Cleanup(func() { s.stopAgent() })
	s.pushServer("1", "Add the API server")
	s.pushServer("2", message)
	return s
}

func (s *crashingSite) startAgent() {
	s.rebuild()
	s.stopAgent = wait.Go(s.t.Context(), func(ctx context.Context) {
		s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(24 * time.Hour)}, s.requests)
	})
	synctest.Wait()
}

func (s *crashingSite) restartAgent() {
	s.stopAgent()
	s.startAgent()
}

func (s *crashingSite) pushServer(version, message string) {
	s.put("pods/server.yaml", fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: kube-apiserver}\nspec:\n"+
		"  containers: [{name: a, image: 'kube-apiserver:v1.37.2', command: [kube-apiserver, --v=%s], volumeMounts: [{name: v, mountPath: /v}]}]\n"+
		"  volumes: [{name: v, configMap: {name: audit}}]\n", version))
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "--allow-empty", "-m", message)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
	wait.Wake(s.requests)
	sleepAndSettle(time.Second)
}

// crash lets the API server exit several times, a minute apart. It stays down.
func (s *crashingSite) crash(times int) {
	for range times {
		s.set(func(c *crashingState) { c.exits, c.isDown = c.exits+1, true })
		sleepAndSettle(time.Minute)
	}
}

func (s *crashingSite) wantRollback() {
	s.t.Helper()
	if !strings.Contains(s.file(serverFile), "--v=1") {
		s.t.Fatalf("the node has not rolled back:\n%s", s.log.String())
	}
}

// wantNoRollback checks that the node keeps its API server, and that its warning names the missing condition.
func (s *crashingSite) wantNoRollback(condition string) {
	s.t.Helper()
	sleepAndSettle(3 * time.Minute)
	if warnings := fmt.Sprint(s.Store.LastSync().Warnings); !strings.Contains(s.file(serverFile), "--v=2") || !strings.Contains(warnings, condition) {
		s.t.Fatalf("want no rollback because of %q, got the warnings %s and the log\n%s", condition, warnings, s.log.String())
	}
}

// wantNoReads checks that the agent does not read etcd within an hour.
func (s *crashingSite) wantNoReads() {
	s.t.Helper()
	s.set(func(c *crashingState) { c.reads = 0 })
	sleepAndSettle(time.Hour)
	s.set(func(c *crashingState) {
		if c.reads > 0 {
			s.t.Errorf("the agent has read etcd %d times", c.reads)
		}
	})
}

func TestAgent_RollsBackAnAPIServerThatKeepsCrashing(t *testing.T) {
	const (
		tooFewExits = "after 3 exits"
		beforeStart = "before the agent started"
	)
	for name, play := range map[string]func(*crashingSite){
		"the third exit starts the rollback": func(s *crashingSite) {
			sleepAndSettle(30 * time.Minute)
			s.crash(2)
			s.wantNoRollback(tooFewExits)
			s.crash(1)
			s.wantRollback()
		},
		"a server that is ready again stays": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.exits = 3 })
			s.wantNoRollback(tooFewExits)
			s.crash(1)
			s.wantRollback()
		},
		"a failed read of etcd resets the count, and vouches for no exit after it": func(s *crashingSite) {
			s.crash(2)
			s.set(func(c *crashingState) { c.isEtcdDown = true })
			s.crash(3)
			s.set(func(c *crashingState) { c.isEtcdDown = false })
			s.crash(3)
			s.wantNoRollback("etcd has failed a read")
			sleepAndSettle(10 * time.Minute)
			s.wantNoRollback(tooFewExits)
			s.crash(1)
			s.wantRollback()
		},
		"an etcd that is too slow for the server's liveness probe vouches for no exit": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.etcdLatency = 3 * time.Second })
			s.crash(4)
			s.wantNoRollback("etcd has failed a read")
			s.set(func(c *crashingState) { c.etcdLatency = time.Second })
			s.crash(4)
			s.wantRollback()
		},
		"a ready server is not blamed on an earlier outage of etcd": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isEtcdDown = true })
			sleepAndSettle(time.Minute)
			s.set(func(c *crashingState) { c.isEtcdDown = false })
			sleepAndSettle(time.Minute)
			s.set(func(c *crashingState) { c.exits = 3 })
			s.wantNoRollback(tooFewExits)
		},
		"exits between two distant reads do not count": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isUnwatched = true })
			s.crash(3)
			s.set(func(c *crashingState) { c.isUnwatched = false })
			sleepAndSettle(time.Minute)
			s.wantNoRollback(tooFewExits)
		},
		"the exits of an earlier sandbox do not count": func(s *crashingSite) {
			s.crash(1)
			s.set(func(c *crashingState) { c.sandbox, c.exits = time.Now(), 7 })
			s.wantNoRollback(tooFewExits)
		},
		"an unknown count changes nothing": func(s *crashingSite) {
			s.crash(2)
			s.set(func(c *crashingState) { c.hasUnknownExits = true })
			sleepAndSettle(30 * time.Second)
			s.set(func(c *crashingState) { c.hasUnknownExits = false })
			s.crash(1)
			s.wantRollback()
		},
		"exits expire after an hour, but a suspect commit can still be rolled back": func(s *crashingSite) {
			s.crash(2)
			sleepAndSettle(time.Hour)
			s.crash(2)
			s.wantNoRollback(tooFewExits)
			s.crash(1)
			s.wantRollback()
		},
		"after an hour, etcd is left alone, and no commit is suspect": func(s *crashingSite) {
			sleepAndSettle(62 * time.Minute)
			s.wantNoReads()
			s.crash(4)
			s.wantNoRollback("no commit is suspect")
		},
		"etcd is left alone after a commit that does not change the API server": func(s *crashingSite) {
			s.put("pods/web.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: a, image: a}]}\n")
			s.put("pods/kustomization.yaml", strings.Replace(serverKustomization, "server.yaml", "server.yaml, web.yaml", 1))
			s.pushServer("2", "Add another Pod")
			s.wantNoReads()
		},
		"etcd is left alone after a commit that an earlier release has confirmed": func(s *crashingSite) {
			s.stopAgent()
			stored := s.Store.State()
			stored.LastUpdate.WayBack = nil
			if err := s.Store.Save(stored); err != nil {
				s.t.Fatal(err)
			}
			s.startAgent()
			s.wantNoReads()
		},
		"etcd is left alone while a new agent has not seen the server work": func(s *crashingSite) {
			s.stopAgent()
			s.set(func(c *crashingState) { c.exits, c.isDown = 1, true })
			s.startAgent()
			s.wantNoReads()
		},
		"the agent that has confirmed a commit acts without having seen the server work again": func(s *crashingSite) {
			s.stopAgent()
			s.set(func(c *crashingState) { c.exits = 1 })
			s.startAgent()
			s.pushServer("1", "Change the API server back")
			s.pushServer("2", "Change the API server again")
			s.crash(4)
			s.wantRollback()
		},
		"a new agent does not act on a known failure": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.exits = 3 })
			sleepAndSettle(time.Minute)
			s.restartAgent()
			sleepAndSettle(100 * time.Second)
			s.crash(4)
			s.wantNoRollback(beforeStart)
		},
		"a new agent does not act on a server that has just exited": func(s *crashingSite) {
			s.stopAgent()
			s.set(func(c *crashingState) { c.exits = 1 })
			s.startAgent()
			sleepAndSettle(30 * time.Second)
			s.crash(5)
			s.wantNoRollback(beforeStart)
		},
		"a new agent does not act on a server that is starting": func(s *crashingSite) {
			s.stopAgent()
			s.set(func(c *crashingState) { c.isDown, c.hasUnknownExits = true, true })
			s.startAgent()
			sleepAndSettle(30 * time.Second)
			s.set(func(c *crashingState) { c.hasUnknownExits = false })
			sleepAndSettle(30 * time.Second)
			s.set(func(c *crashingState) { c.exits = 3 })
			s.crash(3)
			s.wantNoRollback(beforeStart)
		},
		"a new agent acts on a server that had never exited": func(s *crashingSite) {
			s.restartAgent()
			sleepAndSettle(30 * time.Second)
			s.crash(3)
			s.wantRollback()
		},
		"a new agent acts on a server that had been steady": func(s *crashingSite) {
			s.stopAgent()
			s.set(func(c *crashingState) { c.exits = 1 })
			s.startAgent()
			sleepAndSettle(3 * time.Minute)
			s.crash(3)
			s.wantRollback()
		},
		"a pause outlasts the cluster, until it is lifted": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isPaused = true })
			s.crash(1)
			s.set(func(c *crashingState) { c.isClusterDown = true })
			s.crash(3)
			s.wantNoRollback("paused")
			s.set(func(c *crashingState) { c.isPaused, c.isClusterDown = false, false })
			sleepAndSettle(time.Minute)
			s.wantRollback()
		},
		"a pause from before the first exit outlasts the only API server": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isPaused = true })
			sleepAndSettle(10 * time.Minute)
			s.set(func(c *crashingState) { c.isClusterDown = true })
			s.crash(4)
			s.wantNoRollback("paused")
		},
		"the pause of an earlier incident is forgotten": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isPaused = true })
			s.crash(1)
			s.set(func(c *crashingState) { c.isDown = false })
			sleepAndSettle(15 * time.Minute)
			s.set(func(c *crashingState) { c.isPaused = false })
			sleepAndSettle(2 * time.Minute)
			s.set(func(c *crashingState) { c.isClusterDown = true })
			s.crash(3)
			s.wantRollback()
		},
		"a pause that the node no longer asks about is forgotten": func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isPaused = true })
			sleepAndSettle(2 * time.Hour)
			s.set(func(c *crashingState) { c.isPaused, c.isClusterDown = false, true })
			s.pushServer("1", "Change the API server back")
			s.pushServer("2", "Change the API server again")
			s.crash(3)
			s.wantRollback()
		},
		"the fleet file pauses the group": func(s *crashingSite) {
			s.put("perch.yaml", contentFleet+"rollout: {groups: [{name: all, nodeSelector: {}, pause: true}]}\n")
			s.pushServer("2", "Pause")
			s.crash(4)
			s.wantNoRollback("paused")
		},
		"an operator pauses the group": func(s *crashingSite) {
			s.put("perch.yaml", contentFleet+"rollout: {groups: [{name: all, nodeSelector: {}}]}\n")
			s.pushServer("2", "Add a group")
			s.set(func(c *crashingState) { c.pausedGroup = "all" })
			s.crash(4)
			s.wantNoRollback("paused")
		},
		"a barrier follows the commit": func(s *crashingSite) {
			s.pushServer("2", "Go on\n\nBarrier: true")
			s.restartAgent()
			s.crash(4)
			s.wantNoRollback("barrier")
		},
		"a barrier precedes the previous commit": func(s *crashingSite) {
			s.pushServer("1", "Go on\n\nBarrier: true")
			s.pushServer("2", "Change the API server again")
			s.crash(3)
			s.wantRollback()
		},
		"a mounted file is edited": func(s *crashingSite) {
			s.ReportDrift = true
			s.restartAgent()
			s.set(func(c *crashingState) { c.exits = 0 })
			sleepAndSettle(time.Second)
			s.set(func(c *crashingState) { c.exits = 3 })
			sleepAndSettle(time.Minute)
			file := filepath.Join(s.root, configmap.ReferencedDigests([]byte(s.file(serverFile)))[0], "policy")
			if err := errors.Join(os.Chmod(file, 0o600), os.WriteFile(file, []byte("edited"), 0o600)); err != nil {
				s.t.Fatal(err)
			}
			wait.Wake(s.requests)
			sleepAndSettle(time.Second)
			s.crash(2)
			s.wantNoRollback("a mounted file")
		},
		"a poll that hangs does not delay the rollback": func(s *crashingSite) {
			s.crash(2)
			s.source.isSlow.Store(true)
			wait.Wake(s.requests)
			s.set(func(c *crashingState) { c.exits++ })
			sleepAndSettle(20 * time.Second)
			s.wantRollback()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { play(newCrashingSite(t, "Change the API server")) })
		})
	}
	t.Run("the commit is a barrier", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newCrashingSite(t, "Change the API server\n\nBarrier: true")
			s.crash(4)
			s.wantNoRollback("barrier")
		})
	})
}

// A fix skips the maintenance window, so a commit must count as one only if it was pushed after the trouble began.
func TestAgent_OnlyALaterCommitFixesAFailedLateRollback(t *testing.T) {
	for name, test := range map[string]struct {
		beforePush func(*crashingSite)
		isFix      bool
	}{
		"the server works": {beforePush: func(*crashingSite) {}},
		"the server is unready": {isFix: true, beforePush: func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isDown = true })
			sleepAndSettle(time.Minute)
		}},
		"the server has crashed, and is ready again": {isFix: true, beforePush: func(s *crashingSite) {
			s.set(func(c *crashingState) { c.exits = 1 })
			sleepAndSettle(2 * time.Minute)
		}},
		"the server has been reported, and has not recovered yet": {isFix: true, beforePush: func(s *crashingSite) {
			s.set(func(c *crashingState) { c.isDown = true })
			sleepAndSettle(10 * time.Minute)
			s.set(func(c *crashingState) { c.isDown = false })
			sleepAndSettle(20 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCrashingSite(t, "Change the API server")
				s.judge = func(want health.DesiredState) error {
					if server := want.Running.Of(serverFile); server != nil && !strings.Contains(string(server.Data), "--v=3") {
						return &health.UnhealthyError{Reason: "the API server does not start"}
					}
					return nil
				}
				test.beforePush(s)
				s.put("perch.yaml", contentFleet+"windows: [{schedule: '0 0 1 7 *', duration: 1h, nodeSelector: {}}]\n")
				s.pushServer("3", "Change the API server in the next window")
				sleepAndSettle(time.Minute)
				s.crash(4)
				wait.Wake(s.requests)
				sleepAndSettle(time.Minute)
				want := "--v=1"
				if test.isFix {
					want = "--v=3"
				}
				if !strings.Contains(s.file(serverFile), want) {
					t.Errorf("the API server lacks %s:\n%s", want, s.log.String())
				}
			})
		})
	}
}
