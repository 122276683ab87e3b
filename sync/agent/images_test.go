package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// unverifiedImageNode is a node whose pull records do not allow static Pods to use the image etcd:3.6.1.
type unverifiedImageNode struct{ rollout.UncheckedNode }

func (unverifiedImageNode) FindMissingImages(_ context.Context, set render.Manifests) ([]images.Missing, error) {
	if len(set) == 0 || set[0].Pod.Spec.Containers[0].Image != "etcd:3.6.1" {
		return nil, nil
	}
	return []images.Missing{{Image: "etcd:3.6.1", Cause: images.CauseUnverified}}, nil
}

func TestAgent_ReportsImageWarningOnce(t *testing.T) {
	s := newSite(t)
	s.forRollout.Node = unverifiedImageNode{}
	s.rebuild()
	var published []state.Warning
	s.Publish = func(current status.Node, _ bool) {
		if current.LastSync != nil {
			published = current.LastSync.Warnings
		}
	}
	syncAndCount := func(want int) {
		t.Helper()
		if _, err := s.Agent.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		stored := s.Store.LastSync().Warnings
		if len(stored) != want || len(published) != want || want > 0 && stored[0].Kind != state.WarningImages {
			t.Fatalf("stored warnings = %v, published warnings = %v; want %d about images", stored, published, want)
		}
	}
	s.push("etcd:3.6.1")
	syncAndCount(1)
	syncAndCount(1)
	if count := strings.Count(s.log.String(), "pull records"); count != 1 {
		t.Errorf("the warning was logged %d times, want once", count)
	}
	s.push("etcd:3.6.2")
	syncAndCount(0)
}

func TestAgent_RepeatedRollbackFindsALoadedImage(t *testing.T) {
	s := newSite(t)
	s.push("web:1")
	s.sync(lifecycle.Confirmed)
	first := s.Store.State().Confirmed.Digest
	s.push("web:2")
	s.sync(lifecycle.Confirmed)
	pullErr := errors.New("the registry is down")
	s.node.pull = func(context.Context, render.Manifests) error { return pullErr }
	s.hold(at(first))
	s.Requests.RecheckHolds()
	s.sync(lifecycle.Refused)

	pullErr = nil
	s.Requests.RecheckHolds()
	s.sync(lifecycle.Confirmed)
}
