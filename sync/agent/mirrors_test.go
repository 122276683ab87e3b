package agent_test

import (
	"context"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

// updating is a kubelet that updates Pods in place.
type updating struct{ rollout.Node }

func (updating) UpdatableUID(context.Context, render.Manifest) (string, error) { return "u1", nil }

// slowMirrors is an API server during whose answer something happens.
type slowMirrors struct {
	rollout.NoMirrors
	meanwhile func(context.Context)
}

func (m slowMirrors) Find(ctx context.Context, _ render.Manifest) (uid, digest string, err error) {
	m.meanwhile(ctx)
	return "", "", ctx.Err()
}

func TestARollbackDoesNotWaitForMirrorPods(t *testing.T) {
	s, stopped := newSite(t), false
	s.forRollout.Node = updating{s.forRollout.Node}
	s.forRollout.Mirrors = slowMirrors{meanwhile: func(ctx context.Context) {
		s.Requests.RecheckHolds()
		stopped = ctx.Err() != nil
	}}
	s.rebuild()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	if !stopped {
		t.Error("the agent goes on waiting for the API server")
	}
}
