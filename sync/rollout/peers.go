package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/state"
)

// CheckPeers is the name of the check that keeps the API servers of a cluster from restarting at the same time; see
// package peers.
const CheckPeers = "peers"

const (
	// peersRetryInterval is the delay before a waiting revision checks the peers again.
	peersRetryInterval = 10 * time.Second
	// peersPollInterval is how often the peers are probed during a wait for the time slice, or in the middle of a change.
	peersPollInterval = 5 * time.Second
)

// isAPIServerStop reports whether a change stops an API server, or an etcd member on which one depends.
func isAPIServerStop(change manifestdir.Change) bool {
	return isEtcdStop(change) || change.Old != nil && controlplane.HasComponent(change.Old.Pod, controlplane.APIServer)
}

// checkPeers delays a revision while the API server of a peer is not ready. A node without a rollout slot also waits for
// its time slice, because all nodes may have received the commit at the same moment, before any of them has restarted.
// It waits here because a change that has not started can still be held or replaced by a newer commit.
func (r *Rollout) checkPeers(ctx context.Context, p *plan) error {
	if r.Peers == nil || !slices.ContainsFunc(p.changes, isAPIServerStop) {
		return nil
	}
	for ctx.Err() == nil && !p.shouldSkipPeers() {
		verdict, err := r.probePeers(ctx, p.next.Manifests)
		switch {
		case err != nil:
			return err
		case len(verdict.Unready) > 0:
			return &PreflightError{Wait: state.Wait{Check: CheckPeers, RetryAt: time.Now().Add(peersRetryInterval),
				Reason: fmt.Sprintf("%s is waiting because it interrupts this node's API server and %s", p.subject(), describeUnready(verdict))}}
		case verdict.Wait == 0 || r.needsSlot(p):
			return nil
		}
		r.sleepUntilNextProbe(ctx, verdict)
	}
	return nil
}

// waitForPeers waits until every peer is ready or gone. If usesTimeSlice is true, it returns within this node's time
// slice.
func (r *Rollout) waitForPeers(ctx context.Context, t *transaction, change manifestdir.Change, usesTimeSlice bool) error {
	log := r.Log.WithField("pod", change.Pod())
	logged := false
	for ctx.Err() == nil && !t.options.shouldSkipPeers() {
		verdict, err := r.probePeers(ctx, t.to)
		if err != nil {
			return err
		}
		if !usesTimeSlice {
			verdict.Wait = 0
		}
		if len(verdict.Unready) == 0 && verdict.Wait == 0 {
			if verdict.OverlapRisk != "" {
				log.Info("proceeding without waiting for all other API servers: " + verdict.OverlapRisk)
			}
			return nil
		}
		if len(verdict.Unready) > 0 && !logged {
			log.Info("waiting because " + describeUnready(verdict))
			logged = true
		}
		r.sleepUntilNextProbe(ctx, verdict)
	}
	return context.Cause(ctx)
}

func (r *Rollout) probePeers(ctx context.Context, next render.Manifests) (peers.Verdict, error) {
	scan, err := r.Dir.Scan()
	if err != nil {
		return peers.Verdict{}, err
	}
	verdict := r.Peers.Check(ctx, scan.Pods(), next)
	return verdict, context.Cause(ctx)
}

// sleepUntilNextProbe sleeps until the next probe of the peers or the start of this node's time slice, whichever comes
// first.
func (r *Rollout) sleepUntilNextProbe(ctx context.Context, verdict peers.Verdict) {
	delay := peersPollInterval
	if verdict.Wait > 0 {
		delay = min(delay, verdict.Wait)
	}
	if len(verdict.Unready) > 0 {
		r.reportProgress("waiting because " + describeUnready(verdict))
	} else {
		r.reportProgress(fmt.Sprintf("waiting %s for this node's time slice, so that the API servers restart one at a time", verdict.Wait.Round(time.Second)))
	}
	r.sleep(ctx, delay)
}

func describeUnready(verdict peers.Verdict) string {
	return fmt.Sprintf("%s; perch waits at most %.0f minutes for a node to become ready", strings.Join(verdict.Unready, ", and "), peers.UnreadyTimeout.Minutes())
}

func (o Options) shouldSkipPeers() bool { return o.IsAlone != nil && o.IsAlone() }

// ObservePeers keeps track of the peers between changes, so that a change does not wait for one that is long gone.
// Call it at least once a minute.
func (r *Rollout) ObservePeers(ctx context.Context) {
	if r.Peers == nil {
		return
	}
	if scan, err := r.Dir.Scan(); err == nil {
		r.Peers.Observe(ctx, scan.Pods())
	}
}

func (r *Rollout) recoveryProbeDelay() (time.Duration, bool) {
	if r.Peers == nil {
		return 0, false
	}
	return r.Peers.RecoveryProbeDelay()
}

func (r *Rollout) peerWarnings(ctx context.Context) []state.Warning {
	if r.Peers == nil {
		return nil
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil // The sync reports this error.
	}
	return r.Peers.Warnings(ctx, scan.Pods())
}
