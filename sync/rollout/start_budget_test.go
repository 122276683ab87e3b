package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	kubeletclient "github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

const (
	serverFile    = "kube-apiserver.yaml"
	startDeadline = 5 * time.Minute
	leastBudget   = 45 * time.Second
	// stuckFlag keeps an API server unready.
	stuckFlag = "--stuck"
	stuckHook = "poststarthook/start-apiextensions-controllers"
	kmsCheck  = "kms-providers"
)

func (*usedCluster) ReadReadiness(context.Context, render.Manifest) health.Readiness {
	return health.Readiness{}
}

func (*usedCluster) MayHaveReadyPeer(context.Context, render.Manifests) bool { return true }

// startingNode is a kmsNode with etcd, whose next API server does not become ready.
type startingNode struct {
	*kmsNode
	clusterchecks.NoProber
	rollout.NoRehearser

	rehearsedStart time.Duration
	// readiness returns the state of a server with stuckFlag, which has been unready for some time.
	readiness    func(elapsed time.Duration) health.Readiness
	hasReadyPeer func() bool
	// unreadyFor is how long health checks have waited for that server.
	unreadyFor time.Duration
	// onSecond is called while they do.
	onSecond func(health.DesiredState)
}

func failing(checks ...string) func(time.Duration) health.Readiness {
	return func(time.Duration) health.Readiness { return health.Readiness{Sandbox: "first", FailedChecks: checks} }
}

func runStartingNode(t *testing.T, name string, test func(*testing.T, *startingNode)) {
	t.Helper()
	runEmptyStartingNode(t, name, func(t *testing.T, n *startingNode) {
		n.mustApply(n.newRevision(), lifecycle.Confirmed)
		test(t, n)
	})
}

func runEmptyStartingNode(t *testing.T, name string, test func(*testing.T, *startingNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := &startingNode{kmsNode: newKMSNode(t), rehearsedStart: 5 * time.Second, readiness: failing(stuckHook)}
		n.hasReadyPeer = func() bool { return false }
		n.onSecond = func(health.DesiredState) {}
		n.HealthTimeout = startDeadline
		n.Dependencies.Prober, n.Rehearser = n, n
		n.useEtcd((&member{}).hooks())
		n.judge = n.checkHealth
		test(t, n)
	})
}

func (n *startingNode) newRevision(edits ...string) state.Revision {
	return withPods(n.kmsNode.newRevision(edits...), "etcd=etcd:3.6.1")
}

func (n *startingNode) newStuckRevision(edits ...string) state.Revision {
	return n.newRevision(append(edits, "[kube-apiserver,", "[kube-apiserver, "+stuckFlag+",")...)
}

func isStuck(server *render.Manifest) bool {
	return server != nil && strings.Contains(string(server.Data), stuckFlag)
}

func (n *startingNode) checkHealth(ctx context.Context, want health.DesiredState) error {
	for started := time.Now(); isStuck(want.Running.Of(serverFile)); {
		if time.Since(started) >= cmp.Or(want.Timeout, startDeadline) {
			return &health.UnhealthyError{Reason: "not healthy in time"}
		}
		var err error
		if want.OnUnhealthy != nil {
			n.onSecond(want)
			err = want.OnUnhealthy(ctx)
			n.unreadyFor += time.Second
		}
		if err != nil || !wait.Sleep(ctx, time.Second) {
			return cmp.Or(err, ctx.Err())
		}
	}
	return nil
}

func (n *startingNode) Run(context.Context, rehearsal.Change) (rehearsal.Results, error) {
	result := temppod.Result{Pod: "kube-system/kube-apiserver", Verdict: temppod.Passed, ServerStart: n.rehearsedStart}
	return rehearsal.Results{{Result: result}}, nil
}

func (n *startingNode) ReadReadiness(_ context.Context, server render.Manifest) health.Readiness {
	if !isStuck(&server) {
		return health.Readiness{Sandbox: "old"}
	}
	return n.readiness(n.unreadyFor)
}

func (n *startingNode) MayHaveReadyPeer(context.Context, render.Manifests) bool {
	return n.hasReadyPeer()
}

func (n *startingNode) wantWait(want time.Duration) {
	n.t.Helper()
	if (n.unreadyFor - want).Abs() > 2*time.Second {
		n.t.Errorf("the node has waited for %s, want %s", n.unreadyFor, want)
	}
	n.unreadyFor = 0
}

// useEncryption writes another configuration with the given rules, and returns the edit that selects it.
func (n *startingNode) useEncryption(providerLists ...string) []string {
	config := "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n"
	for i, providers := range providerLists {
		config += "- {resources: [" + []string{"secrets", "configmaps"}[i] + "], providers: [" + providers + ", {identity: {}}]}\n"
	}
	requireNoError(n.t, os.WriteFile(filepath.Join(n.configDir, "next.yaml"), []byte(config), 0o600))
	return []string{"config.yaml", "next.yaml"}
}

const (
	firstPlugin  = `{kms: {apiVersion: v2, name: a, endpoint: "unix:///kms/socket"}}`
	secondPlugin = `{kms: {apiVersion: v2, name: b, endpoint: "unix:///kms/second"}}`
	localKey     = `{aescbc: {keys: [{name: k, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}}`
)

func TestStartBudget_EndsTheWaitForTheOnlyAPIServer(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*startingNode) (edits []string)
		want    time.Duration
		text    string
	}{
		"a hook fails": {func(*startingNode) []string { return nil }, leastBudget, "after 45s: /readyz fails " + stuckHook},
		"the rehearsal was slow": {func(n *startingNode) []string {
			n.rehearsedStart = 20 * time.Second
			return nil
		}, 80 * time.Second, "after 1m20s"},
		"/readyz hangs": {func(n *startingNode) []string {
			n.readiness = func(time.Duration) health.Readiness {
				return health.Readiness{Sandbox: "first", Err: errors.New("timeout")}
			}
			return nil
		}, leastBudget, "/readyz lists no checks: timeout"},
		"its objects need a plugin that fails": {func(n *startingNode) []string {
			n.readiness = failing("informer-sync", kmsCheck)
			return nil
		}, leastBudget, "informer-sync, " + kmsCheck},
		"it can write only with a plugin that fails": {func(n *startingNode) []string {
			n.readiness = failing(kmsCheck)
			return n.useEncryption(firstPlugin+", "+localKey, firstPlugin)
		}, leastBudget, kmsCheck},
		"it has kubeadm's startup probe": {func(*startingNode) []string {
			return []string{"config.yaml]", "config.yaml]\n    startupProbe: {tcpSocket: {port: 6443}, failureThreshold: 25}"}
		}, leastBudget, stuckHook},
		"a Pod that it does not need is unhealthy": {func(n *startingNode) []string {
			n.reportUnhealthy("collector.yaml")
			return nil
		}, leastBudget, stuckHook},
		"the kubelet reports the server as unhealthy": {func(n *startingNode) []string {
			n.onSecond = func(health.DesiredState) { n.reportUnhealthy(serverFile) }
			return nil
		}, leastBudget, stuckHook},
		"it writes with the same local key as before": {func(n *startingNode) []string {
			edits := n.useEncryption(localKey + ", " + firstPlugin)
			n.mustApply(n.newRevision(edits...), lifecycle.Confirmed)
			return edits
		}, leastBudget, stuckHook},
		"it loads objects for a minute first": {func(n *startingNode) []string {
			n.readiness = func(elapsed time.Duration) health.Readiness {
				if elapsed < time.Minute {
					return failing("informer-sync", stuckHook)(0)
				}
				return failing(stuckHook)(0)
			}
			return nil
		}, time.Minute + leastBudget, stuckHook},
		"the node reboots": {func(n *startingNode) []string {
			n.readiness = func(elapsed time.Duration) health.Readiness {
				if elapsed < 30*time.Second {
					return failing(stuckHook)(0)
				}
				return health.Readiness{Sandbox: "second", FailedChecks: []string{stuckHook}}
			}
			return nil
		}, 30*time.Second + leastBudget, stuckHook},
	} {
		runStartingNode(t, name, func(_ *testing.T, n *startingNode) {
			bad := n.newStuckRevision(test.prepare(n)...)
			n.mustApply(bad, lifecycle.RolledBack, "the only API server", test.text, "run `perch retry`")
			n.wantWait(test.want)
			n.wantFate(bad, fateBlocked)
		})
	}
}

func TestStartBudget_LeavesTheWholeDeadline(t *testing.T) {
	withReadiness := func(readiness func(time.Duration) health.Readiness) func(*startingNode) []string {
		return func(n *startingNode) []string {
			n.readiness = readiness
			return nil
		}
	}
	withEdits := func(edits ...string) func(*startingNode) []string {
		return func(*startingNode) []string { return edits }
	}
	withEncryption := func(check string, rules ...string) func(*startingNode) []string {
		return func(n *startingNode) []string {
			n.readiness = failing(check)
			return n.useEncryption(rules...)
		}
	}
	withUnhealthy := func(file string, edits ...string) func(*startingNode) []string {
		return func(n *startingNode) []string {
			n.onSecond = func(health.DesiredState) { n.reportUnhealthy(file) }
			return edits
		}
	}
	without := func(prepare func(*startingNode)) func(*startingNode) []string {
		return func(n *startingNode) []string {
			prepare(n)
			return nil
		}
	}
	for name, prepare := range map[string]func(*startingNode) []string{
		"another API server is ready":       without(func(n *startingNode) { n.hasReadyPeer = func() bool { return true } }),
		"it did not start in its rehearsal": without(func(n *startingNode) { n.rehearsedStart = 0 }),
		"the old one was unhealthy":         without(func(n *startingNode) { n.reportUnhealthy(serverFile) }),
		"etcd has no quorum":                without(func(n *startingNode) { n.onSecond = func(health.DesiredState) { n.Etcd.LacksQuorum = true } }),
		"health.deadline is set": without(func(n *startingNode) {
			n.IsHealthTimeoutSet = true
			n.rebuild()
		}),
		"only an earlier commit was rehearsed": without(func(n *startingNode) {
			n.mustApply(n.newRevision("[kube-apiserver,", "[kube-apiserver, --v=2,"), lifecycle.Confirmed)
			n.SkipRehearsals = true
			n.rebuild()
		}),
		"it has been ready": without(func(n *startingNode) {
			n.onSecond = func(want health.DesiredState) {
				if n.unreadyFor == 10*time.Second {
					want.OnAPIServerReady()
				}
			}
		}),
		"it recovers while the other nodes are asked": without(func(n *startingNode) {
			n.hasReadyPeer = func() bool {
				n.readiness = failing()
				return false
			}
		}),
		"the kubelet does not answer": without(func(n *startingNode) {
			n.onSecond = func(health.DesiredState) {
				n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) { return nil, errors.New("down") }
			}
		}),

		"the image changes":            withEdits("kube-apiserver:one", "kube-apiserver:two"),
		"the emulated version changes": withEdits("config.yaml]", "config.yaml, --emulated-version=1.37]"),
		"the startup probe is long":    withEdits("config.yaml]", "config.yaml]\n    startupProbe: {tcpSocket: {port: 6443}, failureThreshold: 31}"),
		"the Pod has another container": withEdits("config.yaml]\n    volumeMounts: [{name: kms, mountPath: /kms}]",
			"config.yaml]\n    volumeMounts: [{name: kms, mountPath: /kms}]\n  - {name: helper, image: helper}"),

		"it writes with a local key":               withEncryption(kmsCheck, localKey+", "+firstPlugin),
		"another rule writes with a local key":     withEncryption(kmsCheck, firstPlugin, localKey),
		"the plugin that fails may be another one": withEncryption(kmsCheck, firstPlugin+", "+secondPlugin),
		"its new plugin works":                     withEncryption(stuckHook, firstPlugin),

		"a rule has no provider": func(n *startingNode) []string {
			edits := withEncryption(kmsCheck, firstPlugin)(n)
			file := filepath.Join(n.configDir, "next.yaml")
			config, err := os.ReadFile(file)
			requireNoError(n.t, err)
			requireNoError(n.t, os.WriteFile(file, append(config, "- {resources: [configmaps]}\n"...), 0o600))
			return edits
		},

		"etcd is unhealthy in every other sample": without(func(n *startingNode) {
			n.onSecond = func(health.DesiredState) {
				n.reportUnhealthy()
				if n.unreadyFor%(2*time.Second) == 0 {
					n.reportUnhealthy("etcd.yaml")
				}
			}
		}),

		"its container does not run": withReadiness(func(time.Duration) health.Readiness { return health.Readiness{} }),
		"it waits for etcd":          withReadiness(failing("etcd-readiness", stuckHook)),
		"it loads its CRDs":          withReadiness(failing("poststarthook/crd-informer-synced")),
		"it fills its watch caches":  withReadiness(failing("poststarthook/storage-readiness")),
		"it loads its objects":       withReadiness(failing("informer-sync", stuckHook)),

		"etcd is unhealthy":                      withUnhealthy("etcd.yaml"),
		"its KMS plugin is unhealthy":            withUnhealthy("plugin.yaml"),
		"another Pod of the commit is unhealthy": withUnhealthy("collector.yaml", "labels: {component: collector}", `annotations: {perch/wave: "1"}`),
	} {
		runStartingNode(t, name, func(t *testing.T, n *startingNode) {
			_, err := n.Apply(t.Context(), n.newStuckRevision(prepare(n)...))
			has(t, err, "not healthy in time")
			if n.unreadyFor < startDeadline {
				t.Errorf("the node has waited for %s, want %s", n.unreadyFor, startDeadline)
			}
		})
	}
	runStartingNode(t, "an operator has retried the commit", func(t *testing.T, n *startingNode) {
		bad := n.newStuckRevision()
		n.mustApply(bad, lifecycle.RolledBack, "the only API server")
		n.wantWait(leastBudget)
		_, err := n.Retry([]string{bad.Digest})
		requireNoError(t, err)
		n.rebuild()
		n.mustApply(bad, lifecycle.RolledBack, "not healthy in time")
		n.wantWait(startDeadline)
		n.mustApply(n.newStuckRevision("level=1", "level=2"), lifecycle.RolledBack, "the only API server")
	})
}

// withEarlyScheduler adds a scheduler that is written before the API server.
func (n *startingNode) withEarlyScheduler(r state.Revision) state.Revision {
	text := strings.Replace(pod(schedulerName, "kube-scheduler:one"),
		"  labels:", "  annotations: {perch/wave: \"1\"}\n  labels:", 1)
	r.Manifests = append(r.Manifests, manifestOf(n.t, schedulerName+".yaml", text+"    command: [kube-scheduler]\n"))
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
	return r
}

func TestStartBudget_IgnoresTheClientsOfTheServer(t *testing.T) {
	runStartingNode(t, "a new scheduler fails without the server", func(_ *testing.T, n *startingNode) {
		n.onSecond = func(health.DesiredState) { n.reportUnhealthy(schedulerName + ".yaml") }
		n.mustApply(n.withEarlyScheduler(n.newStuckRevision()), lifecycle.RolledBack, "the only API server")
		n.wantWait(leastBudget)
	})
}

func TestStartBudget_AppliesOnlyToAServerThatACommitReplaces(t *testing.T) {
	// The server of this revision becomes unready only during the next change.
	confirmStuckRevision := func(n *startingNode) {
		n.judge = unhealthyWith("")
		n.mustApply(n.newStuckRevision(), lifecycle.Confirmed)
		n.judge = n.checkHealth
	}
	runEmptyStartingNode(t, "the node had no server", func(_ *testing.T, n *startingNode) {
		n.mustApply(revision("c1", "etcd=etcd:3.6.1"), lifecycle.Confirmed)
		n.mustApply(n.newStuckRevision(), lifecycle.RolledBack, "not healthy in time")
		n.wantWait(startDeadline)
	})
	runEmptyStartingNode(t, "the commit leaves the server alone", func(_ *testing.T, n *startingNode) {
		confirmStuckRevision(n)
		n.mustApply(n.withEarlyScheduler(n.newStuckRevision()), lifecycle.Degraded,
			"Reason for the rollback: not healthy in time")
	})
	runStartingNode(t, "a person has installed the server since its rehearsal", func(t *testing.T, n *startingNode) {
		bad := withPods(n.newStuckRevision(), "web=web:1")
		stored := n.Store.State()
		stored.Rehearsal = &state.Rehearsal{Digest: bad.Digest, Time: state.Now(), ServerStart: n.rehearsedStart}
		requireNoError(t, n.Store.Save(stored))
		n.write(serverFile, string(bad.Manifests.Of(serverFile).Data))
		n.mustApply(bad, lifecycle.RolledBack, "not healthy in time")
		n.wantWait(startDeadline)
	})
	runEmptyStartingNode(t, "the rollback has restored the server", func(_ *testing.T, n *startingNode) {
		confirmStuckRevision(n)
		n.mustApply(n.newStuckRevision("config.yaml]", "config.yaml, --v=2]"), lifecycle.Degraded,
			"Reason for the rollback: the only API server", "Cause: not healthy in time")
	})
	runStartingNode(t, "the rollback has no space to restore the server", func(_ *testing.T, n *startingNode) {
		node := &fullNode{Node: n.Node}
		n.Node = node
		n.rebuild()
		n.judge = unhealthyWith("web:bad")
		n.onceInPlace("web:bad", func() { node.dir = "/var/lib/kubelet" })
		bad := withPods(n.newRevision("config.yaml]", "config.yaml, --v=2]"), "web=web:bad")
		n.mustApply(bad, lifecycle.Degraded, "kube-system/kube-apiserver was left unchanged")
	})
}

// knownKubelet is a node that can tell the kubelet's process, so that an interruption gives the API server a new Pod.
type knownKubelet struct{ rollout.Node }

func (knownKubelet) KubeletProcess() kubeletclient.Process { return kubeletclient.Process{PID: 1} }

func TestStartBudget_DoesNotApplyToAnInterruptedServer(t *testing.T) {
	runEmptyStartingNode(t, "a commit replaces its etcd", func(t *testing.T, n *startingNode) {
		n.Node = knownKubelet{n.Node}
		n.InterruptAPIServer = new(true)
		n.Interrupt = func(context.Context, render.Manifest) error { return nil }
		n.rebuild()
		withEtcd := func(flag string) state.Revision {
			r := n.newStuckRevision("config.yaml]", "config.yaml, '--etcd-servers=https://127.0.0.1:2379']")
			command := "    command: [etcd, '--listen-client-urls=https://127.0.0.1:2379', " + flag + "]\n"
			*r.Manifests.Of("etcd.yaml") = manifestOf(t, "etcd.yaml", pod("etcd", "etcd:3.6.1")+command)
			return withPods(r)
		}
		n.judge = unhealthyWith("")
		n.mustApply(withEtcd("--max-wals=1"), lifecycle.Confirmed)
		before := n.read(serverFile).Stamp
		n.judge = n.checkHealth // The server becomes unready only during the next change.
		n.mustApply(withEtcd("--max-wals=2"), lifecycle.Degraded, "Reason for the rollback: not healthy in time")
		if n.read(serverFile).Stamp == before {
			t.Error("the API server was not interrupted")
		}
	})
}

func TestStartBudget_KeepsTheEncryptionOfAServerThatHasBeenReady(t *testing.T) {
	runStartingNode(t, "its plugin fails later", func(t *testing.T, n *startingNode) {
		n.readiness = failing(kmsCheck)
		n.onSecond = func(want health.DesiredState) {
			if n.unreadyFor == 10*time.Second {
				want.OnAPIServerReady()
			}
		}
		outcome, err := n.Apply(t.Context(), n.newStuckRevision(n.useEncryption(firstPlugin)...))
		if !strings.Contains(string(n.read(serverFile).Data), "next.yaml") {
			t.Errorf("the old encryption configuration is back after Apply() = %s, %v", outcome, err)
		}
	})
}

func TestStartWatch_SamplesRarelyWithoutABudget(t *testing.T) {
	runStartingNode(t, "the server did not start in its rehearsal", func(t *testing.T, n *startingNode) {
		n.rehearsedStart = 0
		requests := 0
		n.readiness = func(elapsed time.Duration) health.Readiness {
			requests++
			return failing(stuckHook)(elapsed)
		}
		n.mustApply(n.newStuckRevision(), lifecycle.RolledBack, "not healthy in time")
		if limit := int(startDeadline / (5 * time.Second)); requests > limit {
			t.Errorf("the unready server got %d requests, want at most %d", requests, limit)
		}
	})
}

func TestStartBudget_OutlastsTheAgent(t *testing.T) {
	runStartingNode(t, "the next agent knows that the server has been ready", func(t *testing.T, n *startingNode) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n.onSecond = func(want health.DesiredState) {
			want.OnAPIServerReady()
			cancel()
		}
		if outcome, err := n.Apply(ctx, n.newStuckRevision()); outcome != lifecycle.Interrupted {
			t.Fatalf("Apply() = %s, %v; want an interruption", outcome, err)
		}
		n.onSecond = func(health.DesiredState) {}
		n.rebuild()
		n.wantResume(lifecycle.RolledBack)
		n.wantWait(startDeadline)
	})
	runStartingNode(t, "the next agent continues", func(t *testing.T, n *startingNode) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var saved []time.Duration
		n.onSecond = func(health.DesiredState) {
			saved = append(saved, n.Store.State().InProgress.ServerStart.Unready)
			if n.unreadyFor == 35*time.Second {
				cancel()
			}
		}
		if outcome, err := n.Apply(ctx, n.newStuckRevision()); outcome != lifecycle.Interrupted {
			t.Fatalf("Apply() = %s, %v; want an interruption", outcome, err)
		}
		if got, want := slices.Compact(saved), []time.Duration{0, 10 * time.Second, 20 * time.Second, 30 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("a crash would have left %v, want %v", got, want)
		}
		n.rebuild()
		n.wantResume(lifecycle.RolledBack)
		n.wantWait(leastBudget)
	})
}

func TestRollout_NamesTheFailingChecksOfTheAPIServer(t *testing.T) {
	upgrade := []string{"kube-apiserver:one", "kube-apiserver:two"}
	after := func(later health.Readiness) func(time.Duration) health.Readiness {
		return func(elapsed time.Duration) health.Readiness {
			if elapsed < time.Minute {
				return failing("informer-sync", stuckHook)(0)
			}
			return later
		}
	}
	const checks = "/readyz fails informer-sync, " + stuckHook
	for name, test := range map[string]struct {
		later health.Readiness
		want  bool
	}{
		"they still fail":              {failing("informer-sync", stuckHook)(0), true},
		"the server has exited":        {health.Readiness{}, true},
		"the server is starting again": {health.Readiness{Sandbox: "first", Err: errors.New("timeout")}, true},
		"the server has become ready":  {health.Readiness{Sandbox: "first"}, false},
	} {
		runStartingNode(t, name, func(t *testing.T, n *startingNode) {
			n.readiness = after(test.later)
			err := n.apply(n.newStuckRevision(upgrade...), lifecycle.RolledBack)
			if strings.Contains(err.Error(), checks) != test.want || strings.Contains(err.Error(), "/readyz") != test.want {
				t.Errorf("got %q, want the checks in it: %t", err, test.want)
			}
		})
	}
}
