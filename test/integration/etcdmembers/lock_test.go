//go:build e2e

package etcdmembers

import (
	"context"
	"errors"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/sync/etcd"
)

func TestRestartLock(t *testing.T) {
	c := newCluster(t, "3.6", "3.7", "3.7")
	client := c.perch()
	first := c.members[0]
	revision := first.status(t).Header.Revision

	t.Run("only one of three concurrent requests gets the lock, which then expires", func(t *testing.T) {
		if client.RenewLock(t.Context(), first.pod()) {
			t.Error("a lock that does not exist was renewed")
		}
		errs := make([]error, len(c.members))
		var requests sync.WaitGroup
		for i, m := range c.members {
			requests.Go(func() { errs[i] = client.TryLock(t.Context(), m.pod(), nil) })
		}
		requests.Wait()
		lockedOut := 0
		for _, err := range errs {
			if errors.Is(err, etcd.ErrLocked) {
				lockedOut++
			}
		}
		if lockedOut != 2 {
			t.Fatalf("results = %v, want ErrLocked twice", errs)
		}
		if !client.RenewLock(t.Context(), first.pod()) {
			t.Error("the lock was not renewed")
		}
		eventually(t, "the lock expires", func() error { return client.TryLock(t.Context(), first.pod(), nil) })
	})
	t.Run("all other members must be registered", func(t *testing.T) {
		for i, m := range c.members[1:] {
			if client.AreOthersRegistered(t.Context(), first.pod()) {
				t.Fatalf("%d registrations are considered enough", i)
			}
			for range 2 { // The second call renews the registration.
				if err := client.Register(t.Context(), m.pod(), m.status(t).Header.MemberId); err != nil {
					t.Fatal(err)
				}
			}
		}
		if !client.AreOthersRegistered(t.Context(), first.pod()) {
			t.Error("two registrations are not considered enough")
		}
		last := c.members[2]
		if err := client.Unregister(t.Context(), last.pod(), last.status(t).Header.MemberId); err != nil {
			t.Fatal(err)
		}
		if client.AreOthersRegistered(t.Context(), first.pod()) {
			t.Error("a withdrawn registration still counts")
		}
	})
	t.Run("the key space is unchanged", func(t *testing.T) {
		if current := first.status(t).Header.Revision; current != revision {
			t.Errorf("the revision went from %d to %d", revision, current)
		}
	})
	t.Run("a full database refuses the lock for good", func(t *testing.T) {
		id := first.status(t).Header.MemberId
		first.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_NOSPACE})
			return err
		})
		if err := client.TryLock(t.Context(), first.pod(), nil); err == nil || errors.Is(err, etcd.ErrLocked) || errors.Is(err, etcd.ErrLockUnknown) {
			t.Errorf("error = %v, want one that makes the node fall back to its time slice", err)
		}
	})
	t.Run("a member that is down needs a fallback", func(t *testing.T) {
		membership, err := client.Membership(t.Context(), first.pod())
		if err != nil {
			t.Fatal(err)
		}
		first.kill()
		c.members[1].ready(t)
		c.members[2].ready(t)
		if err := client.TryLock(t.Context(), first.pod(), nil); !errors.Is(err, etcd.ErrNoLeader) {
			t.Errorf("without a fallback, error = %v, want ErrNoLeader", err)
		}
		if err := client.TryLock(t.Context(), first.pod(), membership.RemoteMembers()); errors.Is(err, etcd.ErrNoLeader) {
			t.Errorf("with a fallback, error = %v, want a response from another member", err)
		}
	})
}
