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

// ForPeers names the check that keeps the API servers of a cluster from restarting at the same time; see package peers.
const ForPeers = "peers"

const (
	// peersRetryInterval is how soon a revision that waits for a peer is checked again.
	peersRetryInterval = 10 * time.Second
	// peersPollInterval is how often the peers are probed during a wait for the time slice, or in the middle of a change.
	peersPollInterval = 5 * time.Second
)

// stopsAPIServer reports whether a change stops an API server, or the etcd member beside one.
func stopsAPIServer(change manifestdir.Change) bool {
	return takesEtcdDown(change) || change.Old != nil && controlplane.Runs(change.Old.Pod, controlplane.APIServer)
}

// checkPeers makes a revision wait while the API server of a peer is not ready. Until a change has begun, it can still be held or replaced by a newer
// commit. So a node without a rollout slot also waits for its time slice here: all nodes may have received the commit at the same moment, and none of
// them has started to restart yet.
func (r *Rollout) checkPeers(ctx context.Context, p *plan) error {
	if r.Peers == nil || !slices.ContainsFunc(p.changes, stopsAPIServer) {
		return nil
	}
	for ctx.Err() == nil && !p.skipsPeers() {
		verdict, err := r.askPeers(ctx, p.next.Manifests)
		switch {
		case err != nil:
			return err
		case len(verdict.Unready) > 0:
			return &No{Waits: state.Waits{For: ForPeers, Again: time.Now().Add(peersRetryInterval),
				Reason: fmt.Sprintf("revision %s waits because it interrupts this node's API server and %s", p.next.Short(), describeUnready(verdict))}}
		case verdict.Wait == 0 || r.needsSlot(p):
			return nil
		}
		r.pauseForPeers(ctx, verdict)
	}
	return nil
}

// waitToWrite returns once a change may stop the Pod that it replaces or removes: within this node's time slice, while the API servers of all peers are
// ready and etcd can spare the member. The holder of a rollout slot waits too, because drift repairs and operator rollbacks take no slot.
func (r *Rollout) waitToWrite(ctx context.Context, t *transaction, change manifestdir.Change) error {
	if r.Peers == nil || !stopsAPIServer(change) || !t.policy().waitsBeforeWrite {
		return r.waitForQuorum(ctx, t, change)
	}
	for {
		if err := r.waitForPeers(ctx, t, change); err != nil || !takesEtcdDown(change) {
			return err
		}
		if err := r.waitForQuorum(ctx, t, change); err != nil || t.options.skipsPeers() {
			return err
		}
		// The wait for etcd ends within a time slice, but that may be a later one.
		verdict, err := r.askPeers(ctx, t.to)
		if err != nil || len(verdict.Unready) == 0 {
			return err
		}
	}
}

// waitForPeers returns within this node's time slice, once every peer is ready or gone.
func (r *Rollout) waitForPeers(ctx context.Context, t *transaction, change manifestdir.Change) error {
	log := r.Log.WithField("pod", change.Pod())
	logged := false
	for ctx.Err() == nil && !t.options.skipsPeers() {
		verdict, err := r.askPeers(ctx, t.to)
		if err != nil {
			return err
		}
		if len(verdict.Unready) == 0 && verdict.Wait == 0 {
			if verdict.Unprotected != "" {
				log.Info("proceeding without waiting for all other API servers: " + verdict.Unprotected)
			}
			return nil
		}
		if len(verdict.Unready) > 0 && !logged {
			log.Info("waiting because " + describeUnready(verdict))
			logged = true
		}
		r.pauseForPeers(ctx, verdict)
	}
	return context.Cause(ctx)
}

func (r *Rollout) askPeers(ctx context.Context, next render.Manifests) (peers.Verdict, error) {
	scan, err := r.Dir.Scan()
	if err != nil {
		return peers.Verdict{}, err
	}
	verdict := r.Peers.Check(ctx, scan.Pods(), next)
	return verdict, context.Cause(ctx)
}

// pauseForPeers pauses until the peers are to be probed again, and no longer than until this node's time slice starts.
func (r *Rollout) pauseForPeers(ctx context.Context, verdict peers.Verdict) {
	wait := peersPollInterval
	if verdict.Wait > 0 {
		wait = min(wait, verdict.Wait)
	}
	if len(verdict.Unready) > 0 {
		r.progress("waiting because " + describeUnready(verdict))
	} else {
		r.progress(fmt.Sprintf("waiting %s for this node's time slice, so that the API servers restart one at a time", verdict.Wait.Round(time.Second)))
	}
	r.sleep(ctx, wait)
}

func describeUnready(verdict peers.Verdict) string {
	return fmt.Sprintf("%s; a node is waited for until it is ready, for at most %.0f minutes", strings.Join(verdict.Unready, ", and "), peers.GoneAfter.Minutes())
}

func (o Options) skipsPeers() bool { return o.IsAlone != nil && o.IsAlone() }

// ObservePeers keeps track of the peers between changes, so that a change does not wait for one that is long gone. Call it at least once a minute.
func (r *Rollout) ObservePeers(ctx context.Context) {
	if r.Peers == nil {
		return
	}
	if scan, err := r.Dir.Scan(); err == nil {
		r.Peers.Observe(ctx, scan.Pods())
	}
}

func (r *Rollout) peerWarnings(ctx context.Context) []state.Warning {
	if r.Peers == nil {
		return nil
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil // the sync reports this error
	}
	return r.Peers.Warnings(ctx, scan.Pods())
}
