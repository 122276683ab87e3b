package clusterchecks

import (
	"context"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// ReadinessProber is the part of a Prober that follows the start of an API server.
type ReadinessProber interface {
	ReadReadiness(ctx context.Context, server render.Manifest) health.Readiness
	MayHaveReadyPeer(ctx context.Context, installed render.Manifests) bool
}

// ReadReadiness implements Prober.
func (NoProber) ReadReadiness(context.Context, render.Manifest) health.Readiness {
	return health.Readiness{}
}

// MayHaveReadyPeer implements Prober.
func (NoProber) MayHaveReadyPeer(context.Context, render.Manifests) bool { return true }
