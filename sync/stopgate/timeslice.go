package stopgate

import (
	"context"
	"fmt"
	"time"
)

// AwaitTimeSlice waits for this node's time slice ahead of a stop, and reports whether it had to wait. Another node may have
// gone first, so the caller must then check the quorum and the peers again.
func (g Gate) AwaitTimeSlice(ctx context.Context, stop Stop) (bool, error) {
	if !g.checksPeers(stop) {
		return g.waitForTimeSlice(ctx, stop, 0), nil
	}
	verdict, err := g.probePeers(ctx, stop.Desired)
	return err == nil && g.waitForTimeSlice(ctx, stop, verdict.Wait), err
}

// waitForTimeSlice waits for this node's time slice, so that no two nodes stop etcd or their API server at the same moment,
// and reports whether it had to wait. Rollout slots alone do not ensure that, because operator rollbacks, drift repairs and
// nodes without a cluster need no slot.
//
// The peers and etcd use the same slices. peersDelay comes from the last probe of the peers. An operator can end the wait
// for an API server, but not the wait for an etcd member.
func (g Gate) waitForTimeSlice(ctx context.Context, stop Stop, peersDelay time.Duration) bool {
	end := time.Now().Add(peersDelay)
	var etcdDelay time.Duration
	if g.checksEtcd(stop) {
		etcdDelay = g.Etcd.TimeSliceDelay(ctx, stop.Old)
	}
	format := "waiting %s for this node's time slice, so that the API servers restart one at a time"
	if etcdDelay > 0 {
		end = time.Now().Add(etcdDelay)
		format = "waiting for %s, so that no two members of etcd are changed at the same moment"
	}
	for time.Now().Before(end) && ctx.Err() == nil && (etcdDelay > 0 || !stop.isAlone()) {
		remaining := time.Until(end)
		g.ReportProgress(fmt.Sprintf(format, remaining.Round(time.Second)))
		if !g.checksPeers(stop) || remaining <= peersPollInterval {
			g.Sleep(ctx, remaining)
			break
		}
		// A peer that is gone may return and restart again during the wait, and must then count as unready. The last probe
		// comes a whole interval before the end, so that its timeout cannot outlast the wait.
		g.Sleep(ctx, min(peersPollInterval, remaining-peersPollInterval))
		_, _ = g.probePeers(ctx, stop.Desired) // The caller probes again, and handles the error.
	}
	return etcdDelay > 0 || peersDelay > 0
}
