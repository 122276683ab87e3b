package rollout_test

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// runInBubble runs a subtest with a fake clock.
func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// withPods adds Pods, given as name=image, to a revision.
func withPods(r state.Revision, pods ...string) state.Revision {
	r.Manifests = manifestset.Union(revision("", pods...).Manifests, r.Manifests)
	r.Digest = r.Manifests.Digest()
	return r
}

// interruptAt stops the agent after the first health check of a revision at which the manifest directory has an image.
func (m *machine) interruptAt(next state.Revision, name string) {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	judge := m.judge
	defer func() { m.judge = judge }()
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		err := judge(ctx, want)
		if strings.Contains(m.files(), "="+name) {
			cancel()
		}
		return cmp.Or(ctx.Err(), err)
	}
	if outcome, err := m.Apply(ctx, next); outcome != lifecycle.Interrupted {
		m.t.Fatalf("Apply() = %s, %v; want an interruption", outcome, err)
	}
}

// reportUnhealthy makes the kubelet report the Pods of some files as unhealthy outside of health checks.
func (m *machine) reportUnhealthy(files ...string) {
	m.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
		unhealthy := map[string]string{}
		for _, manifest := range manifestset.SelectFiles(set, files) {
			unhealthy[manifest.File] = "it is not ready"
		}
		return unhealthy, nil
	}
}

func (m *machine) wantImage(file, want string) {
	m.t.Helper()
	if got := image(m.read(file)); got != want {
		m.t.Errorf("%s has the image %s, want %s", file, got, want)
	}
}

// These are the fates of a revision that was rolled back.
const (
	fateBlocked = "blocked"
	fateBackoff = "backing off"
	fateFree    = "free to start"
)

func (m *machine) wantFate(r state.Revision, want string) {
	m.t.Helper()
	got := fateFree
	switch stored := m.Store.State(); {
	case stored.Rejection(r.Digest) != nil:
		got = fateBlocked
	case stored.Deferral(r.Digest, time.Now()) != nil:
		got = fateBackoff
	}
	if got != want {
		m.t.Errorf("commit %s is %s, want it to be %s", r.Commit, got, want)
	}
}

func alwaysAlone() bool { return true }

func holdPod(name string) func(*state.Holds) {
	return func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/" + name: {Since: time.Now()}} }
}

func holdAt(r state.Revision) func(*state.Holds) {
	return func(h *state.Holds) { h.Node = &state.Hold{Revision: r.Digest} }
}
