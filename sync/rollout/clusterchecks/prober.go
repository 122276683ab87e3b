package clusterchecks

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// Prober sends the requests of the checks; see health.ClusterProber.
type Prober interface {
	ReadinessProber
	FindEndpoint(ctx context.Context, installed render.Manifests) (health.Endpoint, error)
	CheckEndpoint(ctx context.Context, endpoint kubeapi.Endpoint) error
	CheckAdmission(ctx context.Context, installed render.Manifests) error
	CheckPeerAdmission(ctx context.Context, installed render.Manifests) error
	// CheckAccess returns an error unless the API server among the installed Pods serves the agent's reads, and otherwise
	// the results of its writes. That error may be ErrAccessNotApplicable.
	CheckAccess(ctx context.Context, installed render.Manifests) (WriteResults, error)
	// CheckPeerAccess returns those results for each API server of another node that serves the reads.
	CheckPeerAccess(ctx context.Context, installed render.Manifests) []WriteResults
	CheckKMS(ctx context.Context, installed render.Manifests) error
	IsListening(ctx context.Context, endpoint controlplane.Endpoint) bool
}

// NoProber implements Prober for a node that runs none of the checks.
type NoProber struct{}

// FindEndpoint implements Prober.
func (NoProber) FindEndpoint(context.Context, render.Manifests) (health.Endpoint, error) {
	return health.Endpoint{}, health.ErrNoEndpoint
}

// CheckEndpoint implements Prober. A change that an earlier process has started may still ask.
func (NoProber) CheckEndpoint(context.Context, kubeapi.Endpoint) error { return nil }

// CheckAdmission implements Prober.
func (NoProber) CheckAdmission(context.Context, render.Manifests) error {
	return health.ErrAdmissionUnknown
}

// CheckPeerAdmission implements Prober.
func (NoProber) CheckPeerAdmission(context.Context, render.Manifests) error {
	return health.ErrAdmissionUnknown
}

// CheckAccess implements Prober.
func (NoProber) CheckAccess(context.Context, render.Manifests) (WriteResults, error) {
	return nil, ErrAccessNotApplicable
}

// CheckPeerAccess implements Prober.
func (NoProber) CheckPeerAccess(context.Context, render.Manifests) []WriteResults { return nil }

// IsListening implements Prober.
func (NoProber) IsListening(context.Context, controlplane.Endpoint) bool { return false }

// CheckKMS implements Prober.
func (NoProber) CheckKMS(context.Context, render.Manifests) error { return errors.ErrUnsupported }
