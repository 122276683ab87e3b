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

// WrapHealthCheck extends a health check so that, after it passes, the etcd member must also catch up with its cluster.
// This also applies to rollbacks. A member whose endpoint cannot be determined does not fail the revision: a change to
// etcd has already waited until the member could be queried, and the Pod's own probes still apply.
func (e *Client) WrapHealthCheck(probe func(context.Context, health.DesiredState) error, timeout time.Duration, heartbeat func()) func(context.Context, health.DesiredState) error {
	return func(ctx context.Context, want health.DesiredState) error {
		if err := probe(ctx, want); err != nil {
			return err
		}
		member := findMemberManifest(want.Running)
		if member == nil {
			return nil
		}
		limit := timeout
		if want.Timeout > 0 {
			limit = min(limit, want.Timeout)
		}
		timeoutCtx, cancel := context.WithTimeout(ctx, max(limit, time.Second))
		defer cancel()
		err := e.WaitForRejoin(timeoutCtx, member.Pod, heartbeat)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, ErrNoEndpoint):
			e.config.Log.WithError(err).Warn("cannot verify that the etcd member has rejoined the cluster, but its Pod is healthy")
			return nil
		}
		return &health.UnhealthyError{Reason: fmt.Sprintf("Pod %s: %v", member, err)}
	}
}

// findMemberManifest returns the manifest that runs etcd, or nil. A Pod that runs a script may not be a member, so it
// is returned only if there is no other candidate.
func findMemberManifest(set render.Manifests) *render.Manifest {
	var scripted *render.Manifest
	for i := range set {
		switch c, runs := controlplane.Find(set[i].Pod, controlplane.Etcd); {
		case runs && c.IncompleteReason == "":
			return &set[i]
		case runs && scripted == nil:
			scripted = &set[i]
		}
	}
	return scripted
}
