package agent_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestANewerCommitReplacesABadOneThatIsBeingRolledBack(t *testing.T) {
	s := newSite(t)
	s.RollbackPollInterval = 50 * time.Millisecond
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.node.pull = func(context.Context, render.Manifests) error { return nil }
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		switch want.Running[0].Pod.Spec.Containers[0].Image {
		case "etcd:bad":
			return &health.UnhealthyError{Reason: "it crashes"}
		case "etcd:1": // the way back takes long; the fix is pushed meanwhile
			s.push("etcd:fixed")
			<-ctx.Done()
			return context.Cause(ctx)
		}
		return nil
	}
	s.push("etcd:bad")
	log := s.sync(lifecycle.Confirmed)
	if state := s.Store.State(); state.Confirmed.Subject != "etcd:fixed" || state.InProgress != nil || len(state.Rejected) != 0 {
		t.Errorf("state %+v", state)
	}
	if !strings.Contains(log, "aborting the rollback") || !strings.Contains(s.file("etcd.yaml"), "etcd:fixed") {
		t.Errorf("logged %s", log)
	}
}

func TestAChangeThatIsNotFailingIsFinishedBeforeANewerCommit(t *testing.T) {
	s := newSite(t)
	s.RollbackPollInterval = 20 * time.Millisecond
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.node.wait = func(ctx context.Context, want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image == "etcd:2" {
			s.push("etcd:3")
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(500 * time.Millisecond):
			}
		}
		return nil
	}
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	if got := s.Store.State().Confirmed.Subject; got != "etcd:2" {
		t.Errorf("confirmed %s", got)
	}
	s.sync(lifecycle.Confirmed)
}

func TestAWayBackIsNotLeftForACommitThatCannotBeTried(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"it does not render": func(s *site) { s.pushTypo() },
		"it lacks an image": func(s *site) {
			s.node.pull = func(_ context.Context, set render.Manifests) error { return context.DeadlineExceeded }
			s.push("etcd:absent")
		},
		"a guard refuses it":                func(s *site) { s.push("registry.k8s.io/etcd:3.6.16-0") },
		"it is the one that is rolled back": func(s *site) { s.push("etcd:bad") },
		"another node has blocked it": func(s *site) {
			s.forAgent.Fleet.(*others).objects(&rule.RefusedError{Reason: "node b has blocked it"})
			s.push("etcd:bad-too")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.others()
			s.RollbackPollInterval = 20 * time.Millisecond
			s.push("registry.k8s.io/etcd:3.7.3-0")
			s.sync(lifecycle.Confirmed)
			s.node.wait = func(ctx context.Context, want health.DesiredState) error {
				if want.Running[0].Pod.Spec.Containers[0].Image == "etcd:bad" {
					return &health.UnhealthyError{Reason: "it crashes"}
				}
				prepare(s)
				select {
				case <-ctx.Done():
					return context.Cause(ctx)
				case <-time.After(500 * time.Millisecond):
					return nil
				}
			}
			s.push("etcd:bad")
			s.sync(lifecycle.RolledBack) // let go at most once for each commit, and then gone on with at once
		})
	}
}
