package stopgate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/peers"
)

// peersPollInterval is how often the peers are probed during a wait.
const peersPollInterval = 5 * time.Second

// UnreadyError reports that the API server of a peer is not ready.
type UnreadyError struct {
	problems []string
	// isUnlimited is true if a LastServerError would follow the timeout.
	isUnlimited bool
}

// Problem describes the peers without the limit of the wait.
func (e *UnreadyError) Problem() string { return strings.Join(e.problems, ", and ") }

func (e *UnreadyError) Error() string {
	if e.isUnlimited {
		return e.Problem() + ", so this node has the last one that works"
	}
	return fmt.Sprintf("%s; perch waits at most %.0f minutes for a node to become ready", e.Problem(), peers.UnreadyTimeout.Minutes())
}

// LastServerError reports that all peers are gone, so that a stop would take the whole API down.
type LastServerError struct{ lostPeers []string }

func (e *LastServerError) Error() string {
	return fmt.Sprintf("the API server of %s is down, so this node has the last one that works", strings.Join(e.lostPeers, " and of "))
}

// Advise returns the ways to end the wait. The command is the one that accepts --alone for the change.
func (e *LastServerError) Advise(command string) string {
	return "repair another node, remove the nodes that are gone for good, or run `" + command + " --alone` to accept an outage of the API"
}

// checkVerdict returns an UnreadyError or a LastServerError if the peers do not allow the stop.
func (s Stop) checkVerdict(verdict peers.Verdict) error {
	isLast := s.KeepsLastServer && len(verdict.Lost) > 0
	switch {
	case len(verdict.Unready) > 0:
		return &UnreadyError{problems: verdict.Unready, isUnlimited: isLast}
	case isLast:
		return &LastServerError{lostPeers: verdict.Lost}
	default:
		return nil
	}
}

func (g Gate) checksPeers(stop Stop) bool {
	return g.Peers != nil && stop.StopsAPIServer() && !stop.isAlone()
}

// CheckPeers returns an UnreadyError or a LastServerError if the peers would keep Wait from returning nil.
func (g Gate) CheckPeers(ctx context.Context, stop Stop) error {
	if !g.checksPeers(stop) {
		return nil
	}
	verdict, err := g.probePeers(ctx, stop.Desired)
	if err != nil {
		return err
	}
	return stop.checkVerdict(verdict)
}

// ListGonePeers returns the names of the peers whose API server has been down for so long that no stop waits for them.
func (g Gate) ListGonePeers(ctx context.Context, desired []*corev1.Pod) ([]string, error) {
	if g.Peers == nil {
		return nil, nil
	}
	verdict, err := g.probePeers(ctx, desired)
	return verdict.Gone, err
}

// waitForPeers waits until the peers allow the stop. It returns the last verdict, and whether it had to wait.
func (g Gate) waitForPeers(ctx context.Context, stop Stop) (verdict peers.Verdict, waited bool, err error) {
	for ; ctx.Err() == nil && g.checksPeers(stop); waited = true {
		if verdict, err = g.probePeers(ctx, stop.Desired); err != nil {
			return verdict, waited, err
		}
		obstacle := stop.checkVerdict(verdict)
		last, isLast := errors.AsType[*LastServerError](obstacle)
		if obstacle == nil || (isLast && !stop.CannotGiveUp) {
			return verdict, waited, obstacle
		}
		reason := "waiting because " + obstacle.Error()
		if isLast {
			reason += "; " + last.Advise("perch sync")
		}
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
