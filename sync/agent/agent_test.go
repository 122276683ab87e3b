package agent_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// logBuffer is a log that may be read while it is written.
type logBuffer struct {
	mutex sync.Mutex
	bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.Buffer.Write(p)
}

func (b *logBuffer) String() string {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.Buffer.String()
}

// site is a real repository and an agent that follows it; the test judges its Pods.
type site struct {
	t     *testing.T
	dir   string // staticPodPath
	tree  string
	bare  string
	log   logBuffer
	judge func(health.DesiredState) error
	node  node
	wiring
}

// node answers a rollout as a test wants it.
type node struct {
	rollout.UncheckedNode
	answers, pull func(context.Context, render.Manifests) error
	wait          func(context.Context, health.DesiredState) error
	volumesInUse  func() ([]string, error)
}

func (n *node) VolumesInUse(ctx context.Context) ([]string, error) {
	if n.volumesInUse == nil {
		return n.UncheckedNode.VolumesInUse(ctx)
	}
	return n.volumesInUse()
}

func (n *node) CheckReachable(ctx context.Context, set render.Manifests) error {
	return n.answers(ctx, set)
}
func (n *node) Pull(ctx context.Context, set render.Manifests) error     { return n.pull(ctx, set) }
func (n *node) Wait(ctx context.Context, want health.DesiredState) error { return n.wait(ctx, want) }

func newSite(t *testing.T) *site {
	t.Helper()
	dir := t.TempDir()
	s := &site{t: t, tree: filepath.Join(dir, "tree"), bare: filepath.Join(dir, "fleet.git"), judge: func(health.DesiredState) error { return nil }}
	s.git(dir, "init", "-q", "--bare", "-b", "main", s.bare)
	s.git(dir, "clone", "-q", s.bare, s.tree)
	s.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n")
	s.put("pods/kustomization.yaml", "resources: [etcd.yaml]\n")
	manifests := filepath.Join(dir, "manifests")
	if err := os.Mkdir(manifests, 0o700); err != nil {
		t.Fatal(err)
	}
	store, err := state.Open(filepath.Join(dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() }) //nolint:errcheck // the test is over
	source, err := gitsrc.New(gitsrc.Config{URL: s.bare, Ref: "main", Dir: filepath.Join(dir, "git")})
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(&s.log)
	s.dir = manifests
	fine := func(context.Context, render.Manifests) error { return nil }
	s.node = node{answers: fine, pull: fine, wait: func(_ context.Context, want health.DesiredState) error { return s.judge(want) }}
	s.wiring = newWiring(t, manifests, source, store, log)
	s.forRollout.Node = &s.node
	s.rebuild()
	return s
}

func (s *site) git(dir string, args ...string) string {
	s.t.Helper()
	return (&gittest.Repo{T: s.t, Dir: dir}).Git(args...)
}

func (s *site) put(file, content string) {
	s.t.Helper()
	(&gittest.Repo{T: s.t, Dir: s.tree}).Write(file, content)
}

// push publishes etcd with an image.
func (s *site) push(image string) {
	s.t.Helper()
	s.put("pods/etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {containers: [{name: a, image: \""+image+"\"}]}\n")
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "--allow-empty", "-m", image)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
}

// pushTypo publishes an etcd that nobody can render.
func (s *site) pushTypo() { s.t.Helper(); s.push("etcd:2\", imagePolicy: \"") }

// published is always the last sync as it was published.
func (s *site) published() *state.LastSync {
	last := &state.LastSync{}
	s.Publish = func(now status.Node, _ bool) { *last = *now.LastSync }
	return last
}

// sync syncs once and returns what it logged.
func (s *site) sync(want lifecycle.Outcome) string {
	s.t.Helper()
	s.log.Reset()
	outcome, err := s.Sync(s.t.Context())
	if outcome != want {
		s.t.Fatalf("outcome %s, want %s (%v)", outcome, want, err)
	}
	return s.log.String()
}

func unhealthyWith(image string) func(health.DesiredState) error {
	return func(want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image == image {
			return &health.UnhealthyError{Reason: image + " does not start"}
		}
		return nil
	}
}

func TestTheSameNewsIsLoggedOnce(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	if log := s.sync(lifecycle.Confirmed); !strings.Contains(log, "confirmed: the node runs") {
		t.Error(log)
	}
	for range 3 {
		if log := s.sync(lifecycle.Unchanged); log != "" {
			t.Errorf("a quiet node logs %s", log)
		}
	}
	s.pushTypo()
	if log := s.sync(lifecycle.Failed); !strings.Contains(log, "pods/etcd.yaml") || strings.Count(log, "\n") != 1 {
		t.Errorf("logged %s", log)
	}
	if log := s.sync(lifecycle.Failed); log != "" {
		t.Errorf("logged again: %s", log)
	}
	s.push("etcd:1")
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "recovered from the previous error") {
		t.Errorf("logged %s", log)
	}
}

func TestABadRevisionIsRolledBackOnceAndItsFixGoesThrough(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthyWith("etcd:2")
	s.push("etcd:2")
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused)
	s.push("etcd:3")
	s.sync(lifecycle.Confirmed)
}

func TestANodeThatGetsHealthyAgainIsNotBrokenAgainAtOnce(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(health.DesiredState) error { return &health.UnhealthyError{Reason: "the disk is slow"} }
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	if log := s.sync(lifecycle.Degraded); log != "" {
		t.Errorf("logged again: %s", log)
	}
	s.judge = func(want health.DesiredState) error { // a person has mended the node; etcd:2 would break it
		return unhealthyWith("etcd:2")(want)
	}
	s.sync(lifecycle.RolledBack)
	s.sync(lifecycle.Refused)
}

// Who has pushed a revert, and waits for it, is not told of the commit that is gone.
func TestARevertIsWhatANodeComesToThatGetsHealthyWithIt(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(health.DesiredState) error { return &health.UnhealthyError{Reason: "the disk is slow"} }
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.judge = func(health.DesiredState) error { return nil }
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	if last := s.Store.LastSync(); last.Error != "" {
		t.Errorf("it says %s", last.Error)
	}
}

func TestAFixThatDoesNotRenderIsSaidAlsoOnADegradedNode(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.judge = func(health.DesiredState) error { return &health.UnhealthyError{Reason: "the disk is slow"} }
	s.push("etcd:2")
	s.sync(lifecycle.Degraded)
	s.pushTypo()
	if log := s.sync(lifecycle.Degraded); !strings.Contains(log, "pods/etcd.yaml") {
		t.Errorf("logged %q", log)
	}
}

func TestWithoutGitTheNodeStaysAsItIsAndAChangeIsFinished(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	ctx, cancel := context.WithCancel(t.Context())
	s.judge = func(health.DesiredState) error { cancel(); return context.Cause(ctx) }
	if outcome, _ := s.Sync(ctx); outcome != lifecycle.Interrupted {
		t.Fatalf("outcome %s", outcome)
	}
	if err := os.Rename(s.bare, s.bare+".away"); err != nil {
		t.Fatal(err)
	}
	s.judge = unhealthyWith("none")
	s.sync(lifecycle.Failed)
	if stored := s.Store.State(); stored.Confirmed.Subject != "etcd:2" || stored.InProgress != nil {
		t.Errorf("state %+v", stored)
	}
	last, err := s.Sync(t.Context())
	if last != lifecycle.Failed || err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("%s, %v", last, err)
	}
}

func TestACacheThatIsDamagedUnderneathIsMended(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	packs, err := filepath.Glob(filepath.Join(filepath.Dir(s.bare), "git", "objects", "pack", "*.pack"))
	if err != nil || len(packs) == 0 {
		t.Fatal(packs, err)
	}
	for _, pack := range packs {
		if err := os.Chmod(pack, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(pack, 40); err != nil {
			t.Fatal(err)
		}
	}
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
}
