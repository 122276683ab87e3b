package etcd

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
)

// ErrNoEndpoint means that the member's endpoint or certificates could not be determined.
var ErrNoEndpoint = errors.New("cannot determine how to connect to etcd")

// WaitForRejoin waits until the member of a Pod has rejoined its cluster: it follows the same leader as a quorum,
// reports no errors, and has applied all entries that were committed when those conditions first held. It calls
// heartbeat before each poll. If ctx is done first, it returns the last unmet condition. If neither the Pod nor the
// configuration specifies how to reach the member, it returns ErrNoEndpoint immediately.
func (e *Client) WaitForRejoin(ctx context.Context, pod *corev1.Pod, heartbeat func()) error {
	if _, err := e.locateMember(pod); err != nil {
		return fmt.Errorf("%w: %w", ErrNoEndpoint, err)
	}
	lastErr := errors.New("no status check has completed")
	var targetIndex uint64
	for {
		heartbeat()
		err := e.checkRejoined(ctx, pod, &targetIndex)
		if err == nil {
			return nil
		}
		// After cancellation, err no longer describes the member.
		if ctx.Err() == nil {
			lastErr = err
		}
		if !wait.Sleep(ctx, pollInterval) {
			return fmt.Errorf("the etcd member of Pod %s has not rejoined the cluster: %w", podName(pod), lastErr)
		}
	}
}

// checkRejoined returns an error unless the member has rejoined and applied targetIndex. If targetIndex is zero, it is
// set to the cluster's commit index once the member is part of a quorum.
func (e *Client) checkRejoined(ctx context.Context, pod *corev1.Pod, targetIndex *uint64) error {
	a, err := e.locateMember(pod)
	if err != nil {
		return err
	}
	c, err := e.inspectCluster(ctx, a)
	if err != nil {
		return err
	}
	if err := c.checkInQuorum(); err != nil {
		return err
	}
	if *targetIndex == 0 {
		*targetIndex = c.commitIndex()
	}
	self, _ := c.findLocalMember()
	if self.status.RaftAppliedIndex < *targetIndex {
		return fmt.Errorf("the member has applied raft index %d and must catch up to %d", self.status.RaftAppliedIndex, *targetIndex)
	}
	return nil
}

// checkInQuorum returns an error unless the local member is part of a quorum.
func (c cluster) checkInQuorum() error {
	self, _ := c.findLocalMember()
	switch {
	case !self.hasStarted:
		return errors.New("the member is not yet listed as started")
	case self.isLearner || self.status.IsLearner:
		return fmt.Errorf("the member is still a learner; promote it (etcdctl member promote %x)", self.id)
	case self.status.Leader == 0:
		return errors.New("the member has no leader")
	}
	for _, message := range self.status.Errors {
		match := alarmPattern.FindStringSubmatch(message)
		isStaleAlarm := match != nil && match[1] == "NOSPACE" && !self.isNearQuota()
		if !isStaleAlarm {
			return fmt.Errorf("the member reports an error: %s", message)
		}
	}
	followers, voters, quorum := c.countVotes(func(m member) bool { return m.status.GetLeader() == self.status.Leader })
	if followers < quorum {
		return fmt.Errorf("only %d of %d members follow the same leader, but a quorum requires %d", followers, voters, quorum)
	}
	if c.quorumErr != nil {
		return fmt.Errorf("the member list could not be confirmed by a quorum in time: %w", c.quorumErr)
	}
	return nil
}

// commitIndex returns the highest index that any member has committed.
func (c cluster) commitIndex() uint64 {
	var highest uint64
	for _, m := range c.members {
		highest = max(highest, m.status.GetRaftIndex())
	}
	return highest
}
