package rollout_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// unhealthyImages makes Pods with these images unhealthy, for the judge and for the look before a change.
func (m *machine) unhealthyImages(images ...string) {
	bad := map[string]bool{}
	for _, image := range images {
		bad[image] = true
	}
	m.judge = func(_ context.Context, want health.DesiredState) error {
		for _, manifest := range want.Running {
			if bad[image(manifest)] {
				return &health.UnhealthyError{Reason: image(manifest) + " crashes"}
			}
		}
		return nil
	}
	m.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
		unhealthy := map[string]string{}
		for _, manifest := range set {
			if bad[image(manifest)] {
				unhealthy[manifest.File] = "crashes"
			}
		}
		return unhealthy, nil
	}
}

func TestAPodThatWasUnhealthyBeforeAndDoesNotChangeIsNotHeldAgainstARevision(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1", "unhealthy=unhealthy:1"), lifecycle.Confirmed)
	m.unhealthyImages("unhealthy:1", "web:bad")
	m.apply(revision("c2", "etcd=etcd:1", "web=web:2", "unhealthy=unhealthy:1"), lifecycle.Confirmed)
	bad := revision("c3", "etcd=etcd:1", "web=web:bad", "unhealthy=unhealthy:1")
	m.apply(bad, lifecycle.RolledBack)
	if m.Store.State().Rejection(bad.Digest) == nil {
		t.Error("a revision that made one more Pod unhealthy is not blocked")
	}
	if got := m.files(); got != "etcd.yaml=etcd:1 unhealthy.yaml=unhealthy:1 web.yaml=web:2" {
		t.Error(got)
	}
}

func TestAPodThatTheRevisionChangesHasToGetHealthyHoweverItWasBefore(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
	m.unhealthyImages("web:1", "web:2")
	next := revision("c2", "etcd=etcd:1", "web=web:2")
	m.apply(next, lifecycle.Degraded) // unhealthy before, unhealthy with it, unhealthy after: nobody is to blame
	if state := m.Store.State(); len(state.Rejected) != 0 || state.InProgress.Baseline["web.yaml"] == "" {
		t.Errorf("state %+v", state)
	}
	m.unhealthyImages("web:1", "web:2")
	m.apply(revision("c3", "etcd=etcd:1", "web=web:3"), lifecycle.Confirmed)
}

func TestAnOutageFromBeforeIsNotHeldAgainstARevisionThatChangesWhatItHit(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
	m.unhealthyImages("web:1")
	m.judge = unhealthyWith("web:2") // the outage is over once the old Pod is back
	next := revision("c2", "etcd=etcd:1", "web=web:2")
	m.apply(next, lifecycle.RolledBack)
	if state := m.Store.State(); state.Rejection(next.Digest) != nil || !state.Deferred.Has(next.Digest) {
		t.Errorf("state %+v", state)
	}
}

// A new Pod has no past to be compared with.
func TestAnOutageOfAllPodsIsNotHeldAgainstARevisionThatAddsOne(t *testing.T) {
	for unhealthy, blocked := range map[string]bool{"etcd:1 web:1": false, "etcd:1": true} {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
		m.unhealthyImages(strings.Fields(unhealthy)...)
		m.judge = unhealthyWith("new:1") // the outage is over once that is gone
		next := revision("c2", "etcd=etcd:1", "web=web:1", "new=new:1")
		m.apply(next, lifecycle.RolledBack)
		if state := m.Store.State(); (state.Rejection(next.Digest) != nil) != blocked || state.Deferred.Has(next.Digest) == blocked {
			t.Errorf("unhealthy were %s: state %+v", unhealthy, state)
		}
	}
}

func TestAPodThatARevisionMadeUnhealthyIsHeldAgainstIt(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "kube-apiserver=api:1", "web=web:1"), lifecycle.Confirmed)
	m.unhealthyImages()
	m.judge = func(_ context.Context, want health.DesiredState) error { // api:2 brings down web, which does not change
		for _, manifest := range want.Running {
			if image(manifest) == "web:1" && image(m.read("kube-apiserver.yaml")) == "api:2" {
				return &health.UnhealthyError{Reason: "web crashes"}
			}
		}
		return nil
	}
	next := revision("c2", "kube-apiserver=api:2", "web=web:1")
	m.apply(next, lifecycle.RolledBack)
	if m.Store.State().Rejection(next.Digest) == nil {
		t.Error("not blocked")
	}
}

func TestARevisionThatLeftTheNodeDegradedIsTriedAgainWithBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
		m.unhealthyImages("etcd:1", "etcd:2") // the machine has no memory left
		next := revision("c2", "etcd=etcd:2")
		tries := 0
		judge := m.judge
		m.judge = func(ctx context.Context, want health.DesiredState) error {
			if image(want.Running[0]) == "etcd:2" {
				tries++
			}
			return judge(ctx, want)
		}
		for range 120 { // an hour
			m.Resume(t.Context()) //nolint:errcheck // degraded
			m.apply(next, lifecycle.Degraded)
			time.Sleep(30 * time.Second)
		}
		if tries != 3 { // at once, after 10 min, and after 20 more
			t.Errorf("tried %d times in an hour", tries)
		}
		m.unhealthyImages("etcd:1") // what ailed the machine is mended, but the old one has suffered
		for range 120 {
			time.Sleep(30 * time.Second)
			m.Resume(t.Context()) //nolint:errcheck // degraded
			if outcome, _ := m.Apply(t.Context(), next); outcome == lifecycle.Confirmed {
				return
			}
		}
		t.Error("it was never tried again")
	})
}

// The scheduler exits some seconds after the API server has gone, which may be after the look that says how it was before.
func TestWithAnAPIServerThatWasUnhealthyBeforeGoThoseThatNeedIt(t *testing.T) {
	for unhealthy, change := range map[string]struct {
		to   string
		want lifecycle.Outcome
	}{
		"api:1":  {"web=web:2", lifecycle.Confirmed},
		"etcd:1": {"web=web:2", lifecycle.Confirmed},
		"web:1":  {"other=other:2", lifecycle.Degraded}, // nobody needs web: a scheduler that is unhealthy too is not excused
	} {
		m := newMachine(t)
		pods := []string{"etcd=etcd:1", "kube-apiserver=api:1", "kube-scheduler=s:1", "web=web:1", "other=other:1"}
		m.apply(revision("c1", pods...), lifecycle.Confirmed)
		m.unhealthyImages(unhealthy, "s:1")
		m.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
			for _, manifest := range set {
				if image(manifest) == unhealthy {
					return map[string]string{manifest.File: "crashes"}, nil
				}
			}
			return nil, nil
		}
		name, _, _ := strings.Cut(change.to, "=")
		for i := range pods {
			if strings.HasPrefix(pods[i], name+"=") {
				pods[i] = change.to
			}
		}
		if outcome, err := m.Apply(t.Context(), revision("c2", pods...)); outcome != change.want {
			t.Errorf("%s was unhealthy: %s, %v", unhealthy, outcome, err)
		}
	}
}

func TestAnAPIServerIsNotExcusedIfItsEtcdChanges(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	m.unhealthyImages("api:1") // a blip before the change, and for good with it
	if outcome, err := m.Apply(t.Context(), revision("c2", "etcd=etcd:2", "kube-apiserver=api:1")); outcome == lifecycle.Confirmed {
		t.Error("confirmed with an API server that is down", err)
	}
}

func TestARevisionWhoseRegistryIsDownIsTriedAgain(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "web=web:1"), lifecycle.Confirmed)
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if image(want.Running[0]) == "web:2" {
			return &health.UnhealthyError{Reason: "503 Service Unavailable", IsExternal: true}
		}
		return nil
	}
	next := revision("c2", "web=web:2")
	m.apply(next, lifecycle.RolledBack)
	if state := m.Store.State(); state.Rejection(next.Digest) != nil || !state.Deferred.Has(next.Digest) {
		t.Errorf("rejected %v, backing off %v", state.Rejected, state.Deferred)
	}
}
