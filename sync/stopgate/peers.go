package stopgate

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/peers"
)

// peersPollInterval is how often the peers are probed during a wait.
const peersPollInterval = 5 * time.Second

// UnreadyError reports that the API server of a peer is not ready.
type UnreadyError struct{ problems []string }

// Problem describes the peers without the limit of the wait.
func (e *UnreadyError) Problem() string { return strings.Join(e.problems, ", and ") }

func (e *UnreadyError) Error() string {
	return fmt.Sprintf("%s; perch waits at most %.0f minutes for a node to become ready", e.Problem(), peers.UnreadyTimeout.Minutes())
}

func (g Gate) checksPeers(stop Stop) bool {
	return g.Peers != nil && stop.StopsAPIServer() && !stop.isAlone()
}

// CheckPeers returns an UnreadyError if Wait would have to wait for a peer.
func (g Gate) CheckPeers(ctx context.Context, stop Stop) error {
	if !g.checksPeers(stop) {
		return nil
	}
	verdict, err := g.probePeers(ctx, stop.Desired)
	if err == nil && len(verdict.Unready) > 0 {
		return &UnreadyError{verdict.Unready}
	}
	return err
}

// ListGonePeers returns the names of the peers whose API server has been down for so long that no stop waits for them.
func (g Gate) ListGonePeers(ctx context.Context, desired []*corev1.Pod) ([]string, error) {
	if g.Peers == nil {
		return nil, nil
	}
	verdict, err := g.probePeers(ctx, desired)
	return verdict.Gone, err
}

// waitForPeers waits until every peer is ready or gone. It returns the last verdict, and whether it had to wait.
func (g Gate) waitForPeers(ctx context.Context, stop Stop) (verdict peers.Verdict, waited bool, err error) {
	for ; ctx.Err() == nil && g.checksPeers(stop); waited = true {
		if verdict, err = g.probePeers(ctx, stop.Desired); err != nil || len(verdict.Unready) == 0 {
			return verdict, waited, err
		}
		reason := "waiting because " + (&UnreadyError{verdict.Unready}).Error()
		if !waited {
			g.Log.WithField("pod", stop.Name).Info(reason)
		}
		g.ReportProgress(reason)
		g.Sleep(ctx, peersPollInterval)
	}
	return peers.Verdict{}, waited, context.Cause(ctx)
}

func (g Gate) probePeers(ctx context.Context, desired []*corev1.Pod) (peers.Verdict, error) {
	pods, err := g.ListPods()
	if err != nil {
		return peers.Verdict{}, err
	}
	verdict := g.Peers.Check(ctx, pods, desired)
	return verdict, context.Cause(ctx)
}

// RecoveryProbeDelay returns the time until an unready peer should be probed again, and false if there is none.
func (c Cluster) RecoveryProbeDelay() (time.Duration, bool) {
	if c.Peers == nil {
		return 0, false
	}
	return c.Peers.RecoveryProbeDelay()
}
