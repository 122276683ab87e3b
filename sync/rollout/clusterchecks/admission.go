package clusterchecks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks that a new API server still gets verdicts from the cluster's webhooks. One that cannot reach them is ready,
// but creates no Pod.

const (
	// admissionInterval is the time between a dry run that has failed and the next one. Each is an entry in the audit log.
	admissionInterval = 5 * time.Second
	// soleServerTimeout is how long admission may fail if no other API server can be asked. A webhook that exits when it loses
	// its leader election restarts with the only API server.
	soleServerTimeout = 2 * time.Minute
	// tunnelTimeout is how long admission may fail while the agents of a tunnel connect again.
	tunnelTimeout = 2 * time.Minute
	// admissionWarningDuration is how long a change that was confirmed without a verdict is a warning. Only another dry run
	// could end it sooner.
	admissionWarningDuration = 30 * time.Minute
)

// NeedsAdmission reports whether an API server gives a verdict on a Pod now, and a plan replaces it or may change its tunnel.
func (c *Checker) NeedsAdmission(ctx context.Context, p Plan) bool {
	changesOtherPod := func(change manifestdir.Change) bool { return isOtherPod(change.Old) || isOtherPod(change.New) }
	mayChangeTunnel := usesTunnel(p.Installed) && slices.ContainsFunc(p.Changes, changesOtherPod)
	if !mayChangeTunnel && !slices.ContainsFunc(p.Changes, replacesAPIServer) {
		return false
	}
	var err error
	c.waiter.RunBlocking(ctx, func() { err = c.prober.CheckAdmission(ctx, p.Installed) })
	if err != nil {
		c.log.WithError(err).Debug("not checking admission, because it gives no verdict before the change")
	}
	return err == nil
}

// usesTunnel reports whether an API server may reach its webhooks through another Pod, such as a Konnectivity server.
func usesTunnel(set render.Manifests) bool {
	_, server, _ := controlplane.FindAmong(set.ListPods(), controlplane.APIServer)
	return server.Get("egress-selector-config-file") != ""
}

func replacesAPIServer(change manifestdir.Change) bool {
	stopsServer := change.Old != nil && manifestset.RunsServer(*change.Old)
	return stopsServer && change.New != nil && controlplane.HasComponent(change.New.Pod, controlplane.APIServer)
}

// admissionChecker asks a new API server until it has a result.
type admissionChecker struct {
	prober Prober
	// isSettled is true if nothing remains to be asked.
	isSettled bool
	// sharedFailure is the error of a dry run that has failed on another node too, or nil.
	sharedFailure error

	firstTry, lastFailure time.Time
}

// check reports whether admission has given a verdict, or fails regardless of the change. It returns a *health.UnhealthyError
// if only this node's API server is known to fail. A request may block for long, so the call that sends one returns false, and
// the Pods are observed again.
func (c *admissionChecker) check(ctx context.Context, running render.Manifests, isHealthy bool) (bool, error) {
	if c.isSettled || !isHealthy || time.Since(c.lastFailure) < admissionInterval {
		return c.isSettled, nil
	}
	if c.firstTry.IsZero() {
		c.firstTry = time.Now()
	}
	err := c.askLocalServer(ctx, running)
	timeout := kubeapi.AdmissionTimeout
	if usesTunnel(running) {
		timeout = tunnelTimeout
	}
	if err == nil || time.Since(c.firstTry) < timeout {
		return false, context.Cause(ctx)
	}
	comparison := "no other API server could be asked"
	switch peerErr := c.prober.CheckPeerAdmission(ctx, running); {
	case peerErr == nil:
		comparison = "that of another node does"
		err = c.askLocalServer(ctx, running) // The webhook may have recovered in the meantime.
	case !errors.Is(peerErr, health.ErrAdmissionUnknown):
		c.isSettled = true
		c.sharedFailure = err
	case time.Since(c.firstTry) < soleServerTimeout:
		return false, context.Cause(ctx)
	}
	if c.isSettled || ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	// A webhook can also fail by itself, so only a second rollback blames the revision.
	return false, &health.UnhealthyError{Check: state.CheckAdmission, IsExternal: true,
		Reason: fmt.Sprintf("the API server no longer admits Pods, and %s: %v", comparison, err)}
}

func (c *admissionChecker) askLocalServer(ctx context.Context, running render.Manifests) error {
	err := c.prober.CheckAdmission(ctx, running)
	if err == nil || errors.Is(err, health.ErrAdmissionUnknown) {
		c.isSettled = true
		return nil
	}
	c.lastFailure = time.Now()
	return err
}

// Warnings reports a recent change that was confirmed although admission failed.
func Warnings(stored state.State) []state.Warning {
	failure := stored.AdmissionFailure
	if failure == nil || time.Since(failure.Time).Abs() > admissionWarningDuration {
		return nil
	}
	return state.NewWarnings(state.WarningAdmission, lifecycle.Advice{
		Problem: fmt.Sprintf("commit %.12s was confirmed although admission failed on its API server, because it failed on that of another node too", failure.Commit),
		Detail:  failure.Reason,
		Fix:     "repair the webhook, and revert the commit if Pods still cannot be created or nodes get no rollout slot",
	})
}
