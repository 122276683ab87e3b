package peers

import (
	"context"
	"slices"
	"time"
)

// This file detects peers that recover between two observations. A peer may start a change of its own as
// soon as it has recovered. Had this node missed the recovery, it would count that restart as part of the earlier outage,
// and might not wait for it.

// recoveryInterval is the time between two calls of DetectRecoveries.
const recoveryInterval = 10 * time.Second

// RecoveryProbeDelay returns the time until DetectRecoveries should be called. It returns false if no peer is known to be
// unready.
func (t *Tracker) RecoveryProbeDelay() (time.Duration, bool) {
	hasUnreadyPeer := slices.ContainsFunc(t.record.Peers, func(p peer) bool { return !p.isReady() })
	if !hasUnreadyPeer || t.probedAt.IsZero() {
		return 0, false
	}
	return max(recoveryInterval-time.Since(t.probedAt).Abs(), 0), true
}

// DetectRecoveries repeats the last round of probes, and records the peers that are ready. Unlike Observe, it reads
// neither the manifests nor the member list and does not feed the watchdog, so it can run alongside a step of a change.
// Responses that arrive before ctx is canceled still count.
func (t *Tracker) DetectRecoveries(ctx context.Context) {
	t.probedAt = time.Now()
	t.record.markReady(t.probePeers(ctx, t.lastProbe))
	t.save()
}
