//go:build e2e

package etcdmembers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/sync/etcd"
)

func TestFreeze_LeavesAllMembersWithTheSameData(t *testing.T) {
	const frozenRevision, leaseSeconds = 1_800_000_000_000, 3
	c := newCluster(t, "3.6", "3.6", "3.7")
	first, client := c.members[0], c.perch()
	first.put(t, "/a/changed", "old")
	first.put(t, "/a/changed", "new")
	first.put(t, "/a/deleted", "old")
	first.put(t, "/b/elsewhere", "old")
	first.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, deleteErr := pb.NewKVClient(conn).DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("/a/deleted")})
		lease, leaseErr := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseSeconds})
		_, putErr := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("/a/leased"), Value: []byte("held"), Lease: lease.GetID()})
		return errors.Join(deleteErr, leaseErr, putErr)
	})
	eventually(t, "the cluster is frozen", func() error { return client.Freeze(t.Context(), first.pod(), frozenRevision) })

	var want map[string]string
	var wantRevision int64
	for _, m := range c.members {
		eventually(t, "the member reports the freeze", func() error {
			probes, err := client.Probe(t.Context(), m.pod(), []etcd.Member{{Name: m.name}})
			if err == nil && probes[0].FrozenRevision != frozenRevision {
				err = fmt.Errorf("probe = %+v", probes[0])
			}
			return err
		})
		path := filepath.Join(t.TempDir(), "snapshot.db")
		_, saveErr := client.SaveTemporarySnapshot(t.Context(), m.pod(), path)
		info, inspectErr := etcd.InspectSnapshot(path)
		got := map[string]string{}
		if err := errors.Join(saveErr, inspectErr, etcd.VisitSnapshot(path, "/a/", func(key string, value []byte) { got[key] += string(value) })); err != nil {
			t.Fatal(err)
		}
		if m == first {
			want, wantRevision = got, info.Revision
			time.Sleep((leaseSeconds + 1) * time.Second) // The expiration of the lease would delete its key.
		}
		if !maps.Equal(got, want) || info.Revision != wantRevision || info.FrozenRevision != frozenRevision {
			t.Errorf("%s has %v with %+v, want %v at revision %d", m.name, got, info, want, wantRevision)
		}
	}
	delete(want, "/a/leased") // On a busy machine, the lease may have expired before the freeze.
	if !maps.Equal(want, map[string]string{"/a/changed": "new"}) {
		t.Errorf("the snapshot has %v, want only the current value below the directory", want)
	}
}
