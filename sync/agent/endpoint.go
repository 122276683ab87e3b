package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// endpointCheckInterval is the shortest time between two tries. The agent wakes up for it only while the endpoint fails.
	endpointCheckInterval = 15 * time.Second
	// endpointWarningDelay is how long the endpoint must fail before that is a warning.
	endpointWarningDelay = 2 * time.Minute
	// minEndpointFailures keeps two failures from counting as an outage if a long change lies between them.
	minEndpointFailures = 5
)

// endpointWatch warns while the control-plane endpoint is down. Only control-plane nodes watch it, since a thousand workers
// would add load and no information.
type endpointWatch struct {
	prober   clusterchecks.Prober
	dir      *manifestdir.Dir
	warnings *warningSource

	checkedAt time.Time
	// failures counts the tries since the last answer, the first of which was at failingSince.
	failures     int
	failingSince time.Time
}

// newEndpointWatch returns a watch that keeps the warning of an earlier process until the endpoint answers.
func newEndpointWatch(r *rollout.Rollout, set *warningSet) *endpointWatch {
	w := &endpointWatch{prober: r.Prober(), dir: r.Dir(), warnings: set.newSource()}
	w.warnings.current = slices.DeleteFunc(slices.Clone(set.recorded), func(warning state.Warning) bool { return warning.Kind != state.WarningEndpoint })
	return w
}

// nextCheck returns when the agent must wake up for a try, or zero if the next round of tasks is early enough.
func (w *endpointWatch) nextCheck() time.Time {
	if w.failures == 0 {
		return time.Time{}
	}
	return w.checkedAt.Add(endpointCheckInterval)
}

// check tries the endpoint once if that is due.
func (w *endpointWatch) check(ctx context.Context) {
	if time.Since(w.checkedAt).Abs() < endpointCheckInterval {
		return
	}
	endpoint, err := w.tryEndpoint(ctx)
	if ctx.Err() != nil {
		return
	}
	w.checkedAt = time.Now()
	if err == nil {
		w.failures = 0
		w.warnings.replace()
		return
	}
	if w.failures++; w.failures == 1 {
		w.failingSince = w.checkedAt
	}
	isOutage := w.failures >= minEndpointFailures && time.Since(w.failingSince) >= endpointWarningDelay
	if isOutage && len(w.warnings.current) == 0 { // The first error is kept, so that the warning is sent only once.
		w.warnings.replace(state.NewWarnings(state.WarningEndpoint, clusterchecks.AdviseOnEndpoint(endpoint.Endpoint, err)))
	}
}

// refresh ends an outdated warning in an agent that syncs only once, and so runs no tasks.
func (w *endpointWatch) refresh(ctx context.Context) {
	if len(w.warnings.current) > 0 {
		w.check(ctx)
	}
}

// tryEndpoint returns nil if the endpoint answers, or if this node does not watch it. A failing API server has its own warning.
func (w *endpointWatch) tryEndpoint(ctx context.Context) (health.Endpoint, error) {
	scan, err := w.dir.Scan()
	if err != nil || manifestset.FindAPIServerFile(scan.Pods()) == "" {
		return health.Endpoint{}, nil //nolint:nilerr // The sync reports that error.
	}
	endpoint, err := w.prober.FindEndpoint(ctx, scan.Pods())
	switch {
	case errors.Is(err, health.ErrNoEndpoint), endpoint.IsLocalAPIServer:
		return endpoint, nil
	case err != nil:
		return endpoint, err
	default:
		return endpoint, w.prober.CheckEndpoint(ctx, endpoint.Endpoint)
	}
}
