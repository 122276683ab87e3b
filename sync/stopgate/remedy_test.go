package stopgate_test

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/stopgate"
)

func (c *cluster) setVotes(node int, votes etcd.Votes) {
	c.gates[node].Etcd.CountVotes = func(context.Context, *corev1.Pod, *corev1.Pod, etcd.Membership) (etcd.Votes, error) {
		return votes, nil
	}
}

func (c *cluster) wantRemedyAtOnce(node int) {
	c.t.Helper()
	if _, err := c.gates[node].WaitForRemedy(c.t.Context(), stopgate.Stop{Old: c.member}); err != nil || time.Since(c.start) > 0 {
		c.t.Errorf("WaitForRemedy() = %v after %s, want no error and no wait", err, time.Since(c.start))
	}
}

func TestGate_DelaysARemedyOnlyForAVote(t *testing.T) {
	runCluster(t, "unready peers, objections and the time slice do not count under the lock", func(_ *testing.T, c *cluster) {
		c.register(0, 1, 2)
		c.isPeerDown = between(0, time.Minute)
		c.isMemberNeeded = between(0, time.Minute)
		c.wantRemedyAtOnce(2)
	})
	runCluster(t, "a member without a vote needs no time slice", func(_ *testing.T, c *cluster) {
		c.setVotes(2, etcd.Votes{})
		c.wantRemedyAtOnce(2)
	})
	runCluster(t, "the votes are counted again under the lock", func(t *testing.T, c *cluster) {
		c.beforeLock(func() { c.setVotes(0, etcd.Votes{Voters: 3, Missing: []string{"n2"}}) })
		if _, err := c.gates[0].WaitForRemedy(t.Context(), stopgate.Stop{Old: c.member}); !errors.As(err, new(*stopgate.QuorumError)) {
			t.Errorf("WaitForRemedy() = %v, want a QuorumError", err)
		}
	})
}
