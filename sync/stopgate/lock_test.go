package stopgate_test

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// lockWatcher is a connection to etcd that calls cluster.onLock.
type lockWatcher struct {
	grpc.ClientConnInterface
	cluster *cluster
}

func (c *cluster) watchLock(connect func(string) (grpc.ClientConnInterface, error)) func(string) (grpc.ClientConnInterface, error) {
	return func(address string) (grpc.ClientConnInterface, error) {
		conn, err := connect(address)
		return lockWatcher{ClientConnInterface: conn, cluster: c}, err
	}
}

func (w lockWatcher) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	grant, _ := request.(*etcdserverpb.LeaseGrantRequest)
	if isLock := grant.GetTTL() == int64(etcd.LockDuration.Seconds()); isLock && w.cluster.onLock != nil {
		if err := w.cluster.onLock(); err != nil {
			return err
		}
	}
	return w.ClientConnInterface.Invoke(ctx, method, request, response, options...)
}

// beforeLock makes an event happen after the checks that precede the restart lock.
func (c *cluster) beforeLock(event func()) {
	c.onLock = func() error {
		event()
		return nil
	}
}

func TestGate_ChecksAgainUnderTheLock(t *testing.T) {
	runCluster(t, "another API server has just stopped", func(_ *testing.T, c *cluster) {
		c.beforeLock(func() { c.isPeerDown = between(0, 20*time.Second) })
		c.wantOpenAfter(0, stopgate.Stop{Old: c.apiServer}, sliceRound)
	})
	runCluster(t, "another member has just stopped", func(_ *testing.T, c *cluster) {
		c.beforeLock(func() { c.isMemberNeeded = between(0, 20*time.Second) })
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member}, sliceRound)
	})
	runCluster(t, "the peers can no longer be probed", func(t *testing.T, c *cluster) {
		var listErr error
		listPods := c.gates[0].ListPods
		c.gates[0].ListPods = func() ([]*corev1.Pod, error) {
			if listErr != nil {
				return nil, listErr
			}
			return listPods()
		}
		c.beforeLock(func() { listErr = syscall.EIO })
		if err := c.gates[0].Wait(t.Context(), stopgate.Stop{Old: c.apiServer}); !errors.Is(err, syscall.EIO) {
			t.Errorf("Wait() = %v, want %v", err, syscall.EIO)
		}
	})
}

func TestGate_FallsBackToTheTimeSliceWithoutALock(t *testing.T) {
	runCluster(t, "the holder of a slot waits for its time slice", func(t *testing.T, c *cluster) {
		c.register(0, 1, 2)
		requests := 0
		c.onLock = func() error {
			if requests++; requests > 10 {
				t.Fatal("the gate keeps requesting a lock that etcd refuses")
			}
			return rpctypes.ErrGRPCNoSpace
		}
		c.wantOpenAfter(2, stopgate.Stop{Old: c.member, HasSlot: true}, 2*sliceRound/3)
	})
	runCluster(t, "a member still waits for an API server that has just stopped", func(_ *testing.T, c *cluster) {
		c.onLock = func() error {
			c.isPeerDown = between(0, 20*time.Second)
			return rpctypes.ErrGRPCNoSpace
		}
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member}, sliceRound)
	})
	runCluster(t, "no further check of a slow etcd delays the stop past the start of the time slice", func(_ *testing.T, c *cluster) {
		const latency = 3 * time.Second
		c.onLock = func() error { return rpctypes.ErrGRPCNoSpace }
		c.isMemberNeeded = func(time.Duration) bool {
			time.Sleep(latency)
			return false
		}
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member}, latency)
	})
}
