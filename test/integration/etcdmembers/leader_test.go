//go:build e2e

package etcdmembers

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

var transfers = flag.Int("transfers", 3, "number of leadership transfers in TestLeaderTransfer_DropsProposals")

func (c *cluster) findLeader(t *testing.T) *member {
	t.Helper()
	i := slices.IndexFunc(c.members, func(m *member) bool {
		status := m.status(t)
		return status.Leader == status.Header.MemberId
	})
	if i < 0 {
		t.Fatal("the cluster has no leader")
	}
	return c.members[i]
}

func TestTransferLeadership_PrefersAnUpgradedMember(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.7")
	upgraded := c.members[2]
	// A transfer without a version always goes to the next member in the order of a rollout.
	for c.findLeader(t) != c.members[0] {
		if _, err := c.perch().TransferLeadership(t.Context(), c.findLeader(t).pod(), nil); err != nil {
			t.Fatal(err)
		}
	}
	next := c.members[0].pod(image(upgraded.status(t).Version + "-0"))
	if successor, err := c.perch().TransferLeadership(t.Context(), c.members[1].pod(), next); successor != "" || err != nil {
		t.Errorf("a follower transferred the leadership to %q: %v", successor, err)
	}
	var ranks []int
	for _, m := range c.members {
		membership, err := c.perch().Membership(t.Context(), m.pod())
		if err != nil {
			t.Fatal(err)
		}
		ranks = append(ranks, c.perch().RolloutRank(t.Context(), m.pod(), membership))
	}
	if ranks[0] != 3 || ranks[1]+ranks[2] != 3 || ranks[1]*ranks[2] != 2 {
		t.Errorf("ranks = %v, want 3 for the leader, and 1 and 2 for the others", ranks)
	}
	successor, err := c.perch().TransferLeadership(t.Context(), c.members[0].pod(), next)
	if err != nil || successor != upgraded.name || c.findLeader(t) != upgraded {
		t.Errorf("the leadership went to %q (%v), want %s", successor, err, upgraded.name)
	}
}

// TestLeaderTransfer_DropsProposals measures how many writes a transfer costs without Kubernetes. A leader drops proposals
// while it transfers its leadership (go.etcd.io/raft, stepLeader), and a write that a follower has forwarded times out.
func TestLeaderTransfer_DropsProposals(t *testing.T) {
	const (
		writeInterval = 5 * time.Millisecond // Each member receives 200 writes per second.
		writeTimeout  = 8 * time.Second
		// transferInterval only spaces the samples. Each transfer has finished when its call returns.
		transferInterval = 500 * time.Millisecond
	)
	c := newCluster(t, "3.7", "3.7", "3.7")
	var sent, failed atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writers sync.WaitGroup
	write := func(conn *grpc.ClientConn) {
		ctx, cancel := context.WithTimeout(t.Context(), writeTimeout)
		defer cancel()
		key := fmt.Sprint("key-", sent.Add(1)%100)
		if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key)}); err != nil {
			failed.Add(1)
		}
	}
	for _, m := range c.members {
		writers.Go(func() {
			err := m.do(func(_ context.Context, conn *grpc.ClientConn) error {
				var requests sync.WaitGroup
				defer requests.Wait()
				for ticks := time.Tick(writeInterval); ctx.Err() == nil; <-ticks {
					requests.Go(func() { write(conn) })
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	started := time.Now()
	for range *transfers {
		time.Sleep(transferInterval)
		leader := c.findLeader(t)
		if successor, err := c.perch().TransferLeadership(t.Context(), leader.pod(), nil); err != nil || successor == "" {
			t.Errorf("the transfer from %s went to %q: %v", leader.name, successor, err)
		}
	}
	rate := float64(sent.Load()) / time.Since(started).Seconds()
	stop()
	writers.Wait()
	perTransfer := float64(failed.Load()) / float64(*transfers)
	fmt.Printf("%d of %d writes failed in %d transfers at %.0f writes per second: each transfer drops the writes of %.1f ms\n",
		failed.Load(), sent.Load(), *transfers, rate, 1000*perTransfer/rate)
}
