package rollout_test

import (
	"context"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// A fix changes one Pod after the other. What the bad revision has done to a later one may keep the first from getting healthy.
func TestAFixIsNotBlockedForWhatItHasNotRepairedYet(t *testing.T) {
	for name, bad := range map[string][]string{
		"a Pod was changed": {"etcd=etcd:1", "proxy=proxy:bad"},
		"a Pod was added":   {"etcd=etcd:1", "proxy=proxy:1", "web=web:bad"},
		"a Pod was removed": {"etcd=etcd:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd=etcd:1", "proxy=proxy:1"), lifecycle.Confirmed)
			ctx, stop := context.WithCancel(t.Context())
			m.judge = func(context.Context, health.DesiredState) error {
				if stop(); !strings.HasSuffix(m.files(), "proxy:1") {
					return &health.UnhealthyError{Reason: "etcd reaches nobody"}
				}
				return nil
			}
			if outcome, err := m.Apply(ctx, revision("c2", bad...)); outcome != lifecycle.Interrupted {
				t.Fatal(outcome, err)
			}
			fix := revision("c3", "etcd=etcd:2", "proxy=proxy:1")
			has(t, m.apply(fix, lifecycle.RolledBack), "etcd reaches nobody", "as an earlier change had left it")
			if state := m.Store.State(); state.Rejection(fix.Digest) != nil || !state.Deferred.Has(fix.Digest) {
				t.Errorf("blocked are %+v, backing off %+v", state.Rejected, state.Deferred)
			}
		})
	}
}

// A first revision has no rollback that would take the broken Pod away. So a fix goes on to that one, and to no healthy one.
func TestWithoutAWayBackAFixReachesTheBrokenPod(t *testing.T) {
	for broken, want := range map[string]string{"proxy.yaml": "etcd.yaml=etcd:2 proxy.yaml=proxy:2", "etcd.yaml": "etcd.yaml=etcd:2 proxy.yaml=proxy:1"} {
		t.Run(broken, func(t *testing.T) {
			m := newMachine(t)
			m.judge = unhealthyWith("proxy:1")
			m.apply(revision("c1", "etcd=etcd:1", "proxy=proxy:1"), lifecycle.Degraded)
			m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
				return map[string]string{broken: "it crashes"}, nil
			}
			m.judge = func(context.Context, health.DesiredState) error {
				if strings.HasSuffix(m.files(), "proxy:1") {
					return &health.UnhealthyError{Reason: "etcd reaches nobody"}
				}
				return nil
			}
			outcome, err := m.Apply(t.Context(), revision("c2", "etcd=etcd:2", "proxy=proxy:2"))
			if got := m.files(); got != want {
				t.Errorf("in place %s, want %s (%s: %v)", got, want, outcome, err)
			}
			if want := map[string]lifecycle.Outcome{"proxy.yaml": lifecycle.Confirmed, "etcd.yaml": lifecycle.Degraded}[broken]; outcome != want {
				t.Fatalf("outcome %s, want %s (%v)", outcome, want, err)
			}
			if outcome == lifecycle.Degraded {
				has(t, err, "the cause may be Pod kube-system/proxy")
			}
		})
	}
}

// Other nodes wait for a revision that backs off until it has run here. It never would, if there is nothing to change for it.
func TestARevisionThatIsFoundInPlaceBacksOffNoMore(t *testing.T) {
	for _, commit := range []string{"c1", "c3"} {
		m := newMachine(t)
		m.write("web.yaml", pod("web", "web:1"))
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
		m.judge = func(context.Context, health.DesiredState) error {
			return &health.UnhealthyError{Reason: "the runtime hangs"}
		}
		m.apply(revision("c2", "etcd=etcd:1", "web=web:2"), lifecycle.Degraded)
		revert := revision(commit, "etcd=etcd:1")
		m.apply(revert, lifecycle.Degraded)
		m.judge = func(context.Context, health.DesiredState) error { return nil }
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack || !m.Store.State().Deferred.Has(revert.Digest) {
			t.Fatalf("%s (%v), and %+v back off", outcome, err, m.Store.State().Deferred)
		}
		if _, err := m.Retry([]string{revert.Digest}); err != nil {
			t.Fatal(err)
		}
		m.apply(revert, lifecycle.Unchanged)
		if state := m.Store.State(); state.Deferred.Has(revert.Digest) || state.Confirmed.Commit != commit {
			t.Errorf("the node runs %s, and %+v back off", state.Confirmed.Commit, state.Deferred)
		}
	}
}
