package stopgate

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
)

const (
	// quorumPollInterval is the time between two quorum checks during a wait.
	quorumPollInterval = 3 * time.Second
	// quorumTimeout limits the wait for the quorum.
	quorumTimeout = time.Minute
)

// Etcd provides the requests that precede the stop of a member; see etcd.Client.
type Etcd struct {
	// CheckRestart returns the objections to stopping the member. The next argument is nil if the member is removed. An
	// objection with an empty Of cannot be overridden. An error means that etcd could not be queried.
	CheckRestart func(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error)
	// CountVotes returns the quorum in which the member takes part.
	CountVotes func(ctx context.Context, installed, confirmed *corev1.Pod, known etcd.Membership) (etcd.Votes, error)
	// TimeSliceDelay returns the time until the member's next time slice, during which no other member is stopped.
	TimeSliceDelay func(ctx context.Context, member *corev1.Pod) time.Duration
	// CheckJoined returns an error unless a member is part of a quorum.
	CheckJoined func(ctx context.Context, member *corev1.Pod) error
	// TransferLeadership, if not nil, makes another member the leader.
	TransferLeadership func(ctx context.Context, old, next *corev1.Pod) (successor string, err error)
}

// QuorumError reports that etcd could not spare a member within the timeout.
type QuorumError struct{ Cause error }

func (e *QuorumError) Error() string {
	return "etcd can no longer spare its member: " + e.Cause.Error()
}

func (g Gate) checksEtcd(stop Stop) bool { return g.Etcd != nil && stop.StopsEtcd() }

// QueryQuorum returns the objections to stopping a member that can be overridden. It returns an error for any other
// objection, or if etcd cannot be queried. Etcd must not be nil.
func (g Gate) QueryQuorum(ctx context.Context, stop Stop) ([]guard.Objection, error) {
	if stop.isRemedy {
		votes, _ := g.CountVotes(ctx, stop) // No quorum is known to need a member whose cluster cannot be queried.
		return nil, stop.checkVotes(votes)
	}
	objections, err := g.Etcd.CheckRestart(ctx, stop.Old, stop.Next)
	for _, objection := range objections {
		if objection.Rule.Scope == guard.ScopeNone {
			return nil, errors.New(objection.Reason)
		}
	}
	return objections, err
}

// waitForQuorum waits until etcd can spare a member, and reports whether that took more than one attempt. Other members may
// have failed since the last check, for example in a power failure.
func (g Gate) waitForQuorum(ctx context.Context, stop Stop) (waited bool, err error) {
	if !g.checksEtcd(stop) {
		return false, nil
	}
	for deadline := time.Now().Add(quorumTimeout); ; waited = true {
		objections, err := g.QueryQuorum(ctx, stop)
		if err == nil {
			err = guard.NewError(guard.RemoveOverridden(objections, stop.Overrides))
		}
		switch {
		case ctx.Err() != nil || err == nil:
			return waited, context.Cause(ctx)
		case stop.isRemedy, !time.Now().Before(deadline):
			return waited, &QuorumError{Cause: err}
		case !waited:
			g.Log.WithField("pod", stop.Name).Info("waiting until etcd can spare its member: " + err.Error())
			g.ReportProgress("waiting until etcd can spare its member: " + err.Error())
		}
		g.Sleep(ctx, quorumPollInterval)
	}
}

// transferLeadership moves the leadership away from a member, and reports whether it made an attempt. A failure does not
// prevent the stop, because the remaining members can still elect a leader.
func (g Gate) transferLeadership(ctx context.Context, stop Stop) bool {
	if !g.checksEtcd(stop) || g.Etcd.TransferLeadership == nil || stop.KeepsLeadership {
		return false
	}
	successor, err := g.Etcd.TransferLeadership(ctx, stop.Old, stop.Next)
	log := g.Log.WithField("pod", stop.Name)
	switch {
	case err != nil && ctx.Err() == nil:
		log.WithError(err).Warn("failed to transfer the etcd leadership; the members will elect a new leader")
	case successor != "":
		log.Info("transferred the etcd leadership to " + successor)
	}
	return err != nil || successor != ""
}
