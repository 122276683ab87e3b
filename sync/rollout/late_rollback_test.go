package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	lateServerFile = "kube-apiserver.yaml"
	remoteEtcd     = "--etcd-servers=https://192.0.2.1:2379"
	localEtcd      = "--etcd-servers=https://127.0.0.1:2379"
	kmsConfig      = "resources: [{resources: [secrets], providers: [{kms: {apiVersion: v2, name: a, endpoint: 'unix:///kms/a.sock'}}]}]"
	aesConfig      = "resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: a, secret: c2VjcmV0}]}}]}]"
)

// lateNode is a node whose API server fails after its update was confirmed.
type lateNode struct {
	*machine
	// hostDir is mounted at /host in the API server.
	hostDir string
}

// latePods describes a revision. The API server and the other Pods get their versions through a variable.
type latePods struct {
	server, web, plugin, sidecar string
	// flags are those of the API server, separated by commas. etcd is the version of a member on the loopback address.
	flags, etcd string
}

func (n lateNode) render(commit string, pods latePods) state.Revision {
	n.t.Helper()
	container := func(name, image, version, rest string) string {
		return fmt.Sprintf("{name: %s, image: %q, env: [{name: VERSION, value: %q}], %s}", name, image, version, rest)
	}
	const mountsSocket = "volumeMounts: [{name: kms, mountPath: /kms}]"
	containers := map[string]string{"web": container("web", "web", pods.web, "")}
	if pods.server != "" {
		containers["kube-apiserver"] = container("api", "kube-apiserver:v1.37.2", pods.server,
			"command: [kube-apiserver, "+pods.flags+"], volumeMounts: [{name: kms, mountPath: /kms}, {name: host, mountPath: /host}]")
	}
	if pods.sidecar != "" {
		containers["kube-apiserver"] += ", " + container("sidecar", "sidecar", pods.sidecar, "")
	}
	if pods.plugin != "" {
		containers["plugin"] = container("plugin", "plugin:"+pods.plugin, "1", mountsSocket)
	}
	if pods.etcd != "" {
		containers["etcd"] = container("etcd", "etcd:"+pods.etcd, "1", "command: [etcd, '--listen-client-urls=https://127.0.0.1:2379']")
	}
	r := state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit}}
	for name, list := range containers {
		m, err := render.Parse(name+".yaml", fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec:\n"+
			"  containers: [%s]\n  volumes: [{name: kms, hostPath: {path: /run/kms}}, {name: host, hostPath: {path: %s}}]\n", name, list, n.hostDir))
		requireNoError(n.t, err)
		r.Manifests = append(r.Manifests, m)
	}
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
	return r
}

func newLateNode(t *testing.T) lateNode {
	return lateNode{machine: newMachine(t), hostDir: t.TempDir()}
}

func (n lateNode) confirm(commit string, pods latePods) state.Revision {
	n.t.Helper()
	next := n.render(commit, pods)
	n.mustApply(next, lifecycle.Confirmed)
	return next
}

// failServer returns the API server as a Pod whose failure counts against the last update.
func (n lateNode) failServer() state.FailingPod {
	return state.FailingPod{Pod: "kube-system/kube-apiserver", File: lateServerFile, Reason: "it has crashed", Update: n.Store.State().LastUpdate.Tick}
}

func (n lateNode) wantObstacle(pod state.FailingPod, want string) {
	n.t.Helper()
	switch err := n.BeginLateRollback(rollout.LateRollback{Pod: pod}); {
	case want == "" && err != nil, want != "" && (err == nil || !strings.Contains(err.Error(), want)):
		n.t.Fatalf("the obstacle is %v, want %q", err, want)
	case (n.Store.State().InProgress != nil) != (want == ""):
		n.t.Fatalf("the change in progress is %+v", n.Store.State().InProgress)
	}
}

func (n lateNode) resume(want lifecycle.Outcome) {
	n.t.Helper()
	if outcome, err := n.Resume(n.t.Context()); outcome != want {
		n.t.Fatalf("the outcome is %s, want %s: %v", outcome, want, err)
	}
}

func (n lateNode) breakPod(file string) {
	n.judge = func(_ context.Context, want health.DesiredState) error {
		if want.Running.Of(file) != nil {
			return &health.UnhealthyError{Reason: file + " does not start"}
		}
		return nil
	}
}

func TestRollout_RollsBackLateOnlyWhatNothingDependsOn(t *testing.T) {
	const encrypts = remoteEtcd + ", --encryption-provider-config=/host/config"
	for name, test := range map[string]struct {
		before, after latePods
		config, want  string
	}{
		"the API server":                  {before: latePods{server: "1"}, after: latePods{server: "2"}},
		"another Pod too":                 {before: latePods{server: "1", flags: remoteEtcd}, after: latePods{server: "2", web: "2", flags: remoteEtcd}},
		"only another Pod":                {before: latePods{server: "1"}, after: latePods{server: "1", web: "2"}, want: "did not change the API server"},
		"a new API server":                {before: latePods{}, after: latePods{server: "2"}, want: "no API server before"},
		"a flag for etcd":                 {before: latePods{server: "1"}, after: latePods{server: "2", flags: "--etcd-compaction-interval=1m"}, want: "etcd-compaction"},
		"a possible proxy for etcd":       {before: latePods{server: "1", flags: localEtcd}, after: latePods{server: "2", web: "2", flags: localEtcd}, want: "traffic to etcd"},
		"the API server behind a proxy":   {before: latePods{server: "1", flags: localEtcd}, after: latePods{server: "2", flags: localEtcd}},
		"another Pod beside a local etcd": {before: latePods{server: "1", flags: localEtcd, etcd: "3.6.16-0"}, after: latePods{server: "2", web: "2", flags: localEtcd, etcd: "3.6.16-0"}},
		"an upgrade of etcd": {
			before: latePods{server: "1", etcd: "3.6.16-0"}, after: latePods{server: "2", etcd: "3.7.2-0"}, want: "no way back",
		},
		"a KMS plugin": {
			before: latePods{server: "1", plugin: "1", flags: encrypts}, after: latePods{server: "2", plugin: "2", flags: encrypts}, config: kmsConfig, want: "KMS plugin",
		},
		"a new KMS plugin": {
			before: latePods{server: "1", flags: encrypts}, after: latePods{server: "2", plugin: "2", flags: encrypts}, config: kmsConfig, want: "KMS plugin",
		},
		"a sidecar beside KMS": {
			before: latePods{server: "1", sidecar: "1", flags: encrypts}, after: latePods{server: "1", sidecar: "2", flags: encrypts}, config: kmsConfig, want: "KMS plugin",
		},
		"another Pod beside KMS": {
			before: latePods{server: "1", plugin: "1", sidecar: "1", flags: encrypts}, after: latePods{server: "2", web: "2", plugin: "1", sidecar: "1", flags: encrypts}, config: kmsConfig,
		},
		"a sidecar without KMS": {
			before: latePods{server: "1", sidecar: "1", flags: encrypts}, after: latePods{server: "1", sidecar: "2", flags: encrypts}, config: aesConfig,
		},
		"another Pod beside a missing configuration": {
			before: latePods{server: "1", flags: encrypts}, after: latePods{server: "2", web: "2", flags: encrypts}, want: "KMS plugin",
		},
		"another Pod beside a malformed one": {
			before: latePods{server: "1", flags: encrypts}, after: latePods{server: "2", web: "2", flags: encrypts}, config: "{", want: "KMS plugin",
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLateNode(t)
			if test.config != "" {
				requireNoError(t, os.WriteFile(filepath.Join(n.hostDir, "config"), []byte(test.config), 0o600))
			}
			n.confirm("before", test.before)
			n.confirm("after", test.after)
			n.wantObstacle(n.failServer(), test.want)
		})
	}
}

func TestRollout_RollsBackLateOnlyItsLastUndisturbedUpdate(t *testing.T) {
	update := latePods{server: "2"}
	hold := func(pod string) func(lateNode) {
		return func(n lateNode) {
			_, err := control.Node{Dir: n.state}.Hold(pod, "")
			requireNoError(n.t, err)
		}
	}
	for name, test := range map[string]struct {
		beforeUpdate, afterUpdate func(lateNode)
		hasBarrier                bool
		want                      string
	}{
		"a commit that changes nothing follows": {afterUpdate: func(n lateNode) { n.mustApply(n.render("later", update), lifecycle.Unchanged) }},
		"another commit follows": {
			afterUpdate: func(n lateNode) { n.confirm("later", latePods{server: "2", web: "2"}) }, want: "another commit",
		},
		"a commit adopts another Pod": {want: "another commit", afterUpdate: func(n lateNode) {
			next := n.render("later", latePods{server: "2", plugin: "1"})
			n.write("plugin.yaml", string(next.Manifests.Of("plugin.yaml").Data))
			n.mustApply(next, lifecycle.Unchanged)
		}},
		"an operator has retried": {want: "no commit is suspect", afterUpdate: func(n lateNode) {
			_, err := n.Retry([]string{n.Store.State().Confirmed.Digest})
			requireNoError(n.t, err)
		}},
		"the update has passed a barrier": {hasBarrier: true, want: "barrier"},
		"a barrier follows":               {afterUpdate: func(n lateNode) { requireNoError(n.t, n.Store.RecordBarrier()) }, want: "barrier"},
		"the node is held":                {afterUpdate: hold(""), want: "the node is held"},
		"the API server is held":          {afterUpdate: hold("kube-apiserver"), want: "kube-system/kube-apiserver is held"},
		"an unchanged Pod is held":        {afterUpdate: hold("web")},
		"the node is returning from a maintenance": {want: "the node is held", afterUpdate: func(n lateNode) {
			requireNoError(n.t, state.UpdateHolds(n.state, func(holds *state.Holds) { holds.Maintenance = &state.Maintenance{} }))
		}},
		"a manifest is edited": {afterUpdate: func(n lateNode) { n.write("web.yaml", pod("web", "edited")) }, want: "differ from the commit"},
		"the manifests cannot be read": {want: "cannot be read", afterUpdate: func(n lateNode) {
			requireNoError(n.t, os.RemoveAll(n.dir))
			requireNoError(n.t, os.WriteFile(n.dir, nil, 0o600))
		}},
		"the API server was unhealthy before": {want: "unhealthy before", beforeUpdate: func(n lateNode) {
			n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
				return map[string]string{lateServerFile: "it is not ready"}, nil
			}
		}},
		"an earlier release has confirmed it": {want: "no way back", afterUpdate: func(n lateNode) {
			stored := n.Store.State()
			stored.LastUpdate.WayBack = nil
			requireNoError(n.t, n.Store.Save(stored))
		}},
		"the previous revision is lost": {want: "no longer on the node", afterUpdate: func(n lateNode) {
			requireNoError(n.t, os.RemoveAll(filepath.Join(n.state, "revisions", n.Store.State().PreviousDigest())))
			n.rebuild()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLateNode(t)
			n.confirm("before", latePods{server: "1"})
			if test.beforeUpdate != nil {
				test.beforeUpdate(n)
			}
			next := n.render("after", update)
			next.HasBarrier = test.hasBarrier
			n.mustApply(next, lifecycle.Confirmed)
			failing := n.failServer()
			if test.afterUpdate != nil {
				test.afterUpdate(n)
			}
			n.wantObstacle(failing, test.want)
		})
	}
}

func TestRollout_LateRollbackLeavesAHeldPodThatWasAddedOrRemoved(t *testing.T) {
	for name, test := range map[string]struct{ before, after latePods }{
		"added":   {before: latePods{server: "1"}, after: latePods{server: "2", plugin: "1"}},
		"removed": {before: latePods{server: "1", plugin: "1"}, after: latePods{server: "2"}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLateNode(t)
			n.confirm("before", test.before)
			n.confirm("after", test.after)
			requireNoError(t, state.UpdateHolds(n.state, func(holds *state.Holds) {
				holds.Pods = map[string]state.Hold{"kube-system/plugin": {}}
			}))
			n.wantObstacle(n.failServer(), "kube-system/plugin is held")
		})
	}
}

func TestRollout_BlocksOnlyIfALateRollbackHelps(t *testing.T) {
	begin := func(t *testing.T) (n lateNode, good, bad state.Revision) {
		n = newLateNode(t)
		n.confirm("first", latePods{server: "0"})
		good = n.confirm("good", latePods{server: "1"})
		bad = n.confirm("bad", latePods{server: "2", plugin: "1"})
		n.wantObstacle(n.failServer(), "")
		return n, good, bad
	}
	wantBlocked := func(n lateNode, bad state.Revision, want bool) {
		n.t.Helper()
		if isBlocked := n.Store.State().Rejection(bad.Digest) != nil; isBlocked != want {
			n.t.Fatalf("the revision is blocked: %t, want %t", isBlocked, want)
		}
	}
	retry := func(n lateNode, bad state.Revision) {
		_, err := n.Retry([]string{bad.Digest})
		requireNoError(n.t, err)
	}

	t.Run("the next process restores the whole revision, and starts no further rollback", func(t *testing.T) {
		n, good, bad := begin(t)
		n.stop()
		n.start()
		n.resume(lifecycle.RolledBack)
		wantBlocked(n, bad, true)
		scan, err := n.Rollout.Dir().Scan()
		if err != nil || scan.Pods().Digest() != good.Digest || n.Store.State().Confirmed.Commit != "good" {
			t.Errorf("the node runs %s as %+v: %v", n.files(), n.Store.State().Confirmed, err)
		}
		if owned := n.Store.Ownership().Files; !slices.Equal(owned, []string{lateServerFile, "web.yaml"}) {
			t.Errorf("perch owns %v", owned)
		}
		n.wantObstacle(n.failServer(), "no way back")
	})
	t.Run("a revision is rolled back only once", func(t *testing.T) {
		n, _, bad := begin(t)
		n.resume(lifecycle.RolledBack)
		retry(n, bad)
		n.mustApply(bad, lifecycle.Confirmed)
		n.wantObstacle(n.failServer(), "once")
	})
	t.Run("another Pod that stays unhealthy does not bring the revision back", func(t *testing.T) {
		n, _, bad := begin(t)
		n.breakPod("web.yaml")
		n.resume(lifecycle.RolledBack)
		wantBlocked(n, bad, true)
	})
	t.Run("a bad fix that replaces the rollback is blamed", func(t *testing.T) {
		n, _, _ := begin(t)
		fix := n.render("fix", latePods{server: "3", plugin: "1"})
		n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			return map[string]string{lateServerFile: "it is not ready"}, nil
		}
		n.judge = func(_ context.Context, want health.DesiredState) error {
			if server := want.Running.Of(lateServerFile); server != nil && server.Digest == fix.Manifests.Of(lateServerFile).Digest {
				return &health.UnhealthyError{Reason: "the API server does not start"}
			}
			return nil
		}
		n.mustApply(fix, lifecycle.RolledBack)
		wantBlocked(n, fix, true)
	})
	t.Run("an API server that stays down blames neither the revision nor its retry", func(t *testing.T) {
		n, _, bad := begin(t)
		n.breakPod(lateServerFile)
		n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			return map[string]string{lateServerFile: "it is not ready"}, nil
		}
		n.resume(lifecycle.Degraded)
		retry(n, bad)
		n.judge = func(_ context.Context, want health.DesiredState) error { // The incident ends during the second rollback.
			if server := want.Running.Of(lateServerFile); server != nil && server.Digest == bad.Manifests.Of(lateServerFile).Digest {
				return &health.UnhealthyError{Reason: "the API server does not start"}
			}
			return nil
		}
		n.mustApply(bad, lifecycle.RolledBack)
		wantBlocked(n, bad, false)
	})
}
