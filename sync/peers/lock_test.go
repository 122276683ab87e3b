package peers_test

import (
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/peers"
)

func (c *cluster) wantLock(stopsEtcd bool, want error) {
	c.t.Helper()
	c.tracker.Observe(c.t.Context(), c.inPlace.ListPods())
	if err := c.tracker.Lock(c.t.Context(), c.inPlace.ListPods(), stopsEtcd); !errors.Is(err, want) {
		c.t.Errorf("Lock() = %v, want %v", err, want)
	}
}

func TestTracker_Lock(t *testing.T) {
	runCluster(t, "the lock is exclusive until it expires", 3, func(_ *testing.T, c *cluster) {
		c.wantLock(true, nil)
		c.wantLock(true, etcd.ErrLocked)
		c.wantLock(false, etcd.ErrLocked)
		time.Sleep(etcd.LockDuration + time.Second)
		c.wantLock(false, nil)
	})
	runCluster(t, "an API server that is down needs no lock, but its etcd does", 3, func(_ *testing.T, c *cluster) {
		c.wantLock(true, nil)
		c.servers[local] = refuses
		c.wantLock(false, peers.ErrLockNotNeeded)
		c.wantLock(true, etcd.ErrLocked)
	})
	runCluster(t, "the only member needs no lock", 1, func(_ *testing.T, c *cluster) {
		c.wantLock(true, peers.ErrLockNotNeeded)
	})
}

func TestTracker_IsMemberOut(t *testing.T) {
	for name, test := range map[string]struct {
		nodes  int
		broken []int
		want   bool
	}{
		"a member with a leader is not out": {3, []int{1}, false},
		"a member that is down is out":      {3, []int{0}, true},
		"a member without a leader is out":  {3, []int{1, 2}, true},
		"the only member is not out":        {1, nil, false},
	} {
		runCluster(t, name, test.nodes, func(t *testing.T, c *cluster) {
			c.wantUnready()
			for _, node := range test.broken {
				c.kubelets[node].Break("", time.Hour)
			}
			c.wantUnready()
			if got := c.tracker.IsMemberOut(); got != test.want {
				t.Errorf("IsMemberOut() = %t, want %t", got, test.want)
			}
		})
	}
}
