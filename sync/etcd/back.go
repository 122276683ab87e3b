package etcd

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
)

// ErrUnknown says that it is not known how to reach the member.
var ErrUnknown = errors.New("etcd cannot be asked")

// Back returns nil once the member of a Pod is back: it follows the same leader as a quorum, reports no error, and has applied what any member had
// committed when that was first true. It keeps polling until ctx ends, and then returns what is missing; alive is called for each poll. If neither the
// Pod nor the configuration says how to reach the member, it returns ErrUnknown at once.
func (e *Etcd) Back(ctx context.Context, pod *corev1.Pod, alive func()) error {
	if _, err := e.access(pod); err != nil {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	missing := errors.New("it was not looked at")
	var target uint64
	for {
		alive()
		now := e.missing(ctx, pod, &target)
		if now == nil {
			return nil
		}
		if ctx.Err() == nil { // else the error is only the cancellation
			missing = now
		}
		if !wait.For(ctx, pace) {
			return fmt.Errorf("etcd's member of Pod %s is not back: %w", podName(pod), missing)
		}
	}
}

func (e *Etcd) missing(ctx context.Context, pod *corev1.Pod, target *uint64) error {
	a, err := e.access(pod)
	if err != nil {
		return err
	}
	c, err := e.survey(ctx, a)
	if err != nil {
		return err
	}
	if err := c.apart(); err != nil {
		return err
	}
	if *target == 0 {
		*target = c.committed()
	}
	own, _ := c.ownMember()
	if own.status.RaftAppliedIndex < *target {
		return fmt.Errorf("it has applied raft index %d and has to catch up with %d", own.status.RaftAppliedIndex, *target)
	}
	return nil
}

// apart says why this node's member is not one of a quorum, or nil.
func (c cluster) apart() error {
	own, _ := c.ownMember()
	switch {
	case !own.started:
		return errors.New("the other members do not know yet that it has started")
	case own.learner || own.status.IsLearner:
		return fmt.Errorf("it is a learner still; promote it (etcdctl member promote %x)", own.id)
	case own.status.Leader == 0:
		return errors.New("it has no leader")
	}
	for _, said := range own.status.Errors {
		if outOfSpace := alarm.FindStringSubmatch(said); outOfSpace == nil || outOfSpace[1] != "NOSPACE" || own.full() {
			return fmt.Errorf("it says: %s", said)
		}
	}
	with, voters, needed := c.votes(func(m member) bool { return m.status.GetLeader() == own.status.Leader })
	if with < needed {
		return fmt.Errorf("%d of %d members follow the leader that it follows, and %d are a quorum", with, voters, needed)
	}
	if c.disagree != nil {
		return fmt.Errorf("the members do not agree in time on who they are: %w", c.disagree)
	}
	return nil
}

// committed is the highest index that any member has committed.
func (c cluster) committed() uint64 {
	var highest uint64
	for _, m := range c.members {
		highest = max(highest, m.status.GetRaftIndex())
	}
	return highest
}
