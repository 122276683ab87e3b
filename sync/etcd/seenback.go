package etcd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// SeenBack extends a health check: after it has passed, the member of etcd also has to catch up with the others. That holds for a rollback too. A member
// that cannot be asked does not count against the revision: a change of etcd has waited until it could be, and the Pod's own probes still count.
func (e *Etcd) SeenBack(probe func(context.Context, health.Want) error, deadline time.Duration, alive func()) func(context.Context, health.Want) error {
	return func(ctx context.Context, want health.Want) error {
		if err := probe(ctx, want); err != nil {
			return err
		}
		member := memberAmong(want.Running)
		if member == nil {
			return nil
		}
		limit := deadline
		if want.Patience > 0 {
			limit = min(limit, want.Patience)
		}
		bounded, cancel := context.WithTimeout(ctx, max(limit, time.Second))
		defer cancel()
		err := e.Back(bounded, member.Pod, alive)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, ErrUnknown):
			e.config.Log.WithError(err).Warn("nobody can ask etcd whether its member is back; its Pod is healthy")
			return nil
		}
		return &health.UnhealthyError{Reason: fmt.Sprintf("Pod %s: %v", member, err)}
	}
}

// memberAmong returns the Pod that runs etcd, or nil. One that may do something else, since it runs a script, counts only where no other does.
func memberAmong(set render.Manifests) *render.Manifest {
	var scripted *render.Manifest
	for i := range set {
		switch c, runs := controlplane.Find(set[i].Pod, controlplane.Etcd); {
		case runs && c.Hidden == "":
			return &set[i]
		case runs && scripted == nil:
			scripted = &set[i]
		}
	}
	return scripted
}
