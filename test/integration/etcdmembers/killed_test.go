//go:build e2e

package etcdmembers

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

var kills = flag.Int("kills", 4, "how often an etcd of each version is killed")

// Etcd acknowledges a write once it is on the disk. So an end without notice loses none, and etcd's Pod may have a short grace period.
func TestAKilledEtcdHasAllThatItHasAcknowledged(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			m := prepared(t, version).members[0]
			m.extra = []string{"--unsafe-no-fsync=false"} // as on a node
			m.start(t)
			m.ready(t)
			var rounds []map[string]int64
			total := 0
			random := rand.New(rand.NewPCG(1, 0))
			for round := range *kills {
				written := m.writeUntilKilled(t, round, 1+random.IntN(300))
				rounds, total = append(rounds, written), total+len(written)
				m.start(t)
				m.ready(t)
				m.has(t, round, written)
			}
			for round, written := range rounds {
				m.has(t, round, written)
			}
			t.Logf("killed %d times, %d acknowledged writes", *kills, total)
		})
	}
}

// writeUntilKilled has several clients write, and kills the member with so many writes acknowledged and others under way. It returns the
// revision of each write that was acknowledged, by its key.
func (m *member) writeUntilKilled(t *testing.T, round, after int) map[string]int64 {
	t.Helper()
	var clients sync.WaitGroup
	var lock sync.Mutex
	written := map[string]int64{}
	for client := range 8 {
		clients.Go(func() {
			_ = m.do(func(ctx context.Context, conn *grpc.ClientConn) error { // it ends with the member
				for i := 0; ; i++ {
					key := fmt.Sprintf("%d/%d/%d", round, client, i)
					answer, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(valueOf(key))})
					if err != nil {
						return err
					}
					lock.Lock()
					written[key] = answer.Header.Revision
					if len(written) == after {
						_ = m.command.Process.Kill()
					}
					lock.Unlock()
				}
			})
		})
	}
	clients.Wait()
	m.kill() // it is gone by now, or too slow
	if len(written) < after {
		t.Fatalf("round %d: %d writes were acknowledged, want %d", round, len(written), after)
	}
	return written
}

// valueOf is as long as a small object of Kubernetes.
func valueOf(key string) string { return strings.Repeat(key+" ", 200) }

// has wants every write of a round to be there, and at its revision: clients of Kubernetes go on from there.
func (m *member) has(t *testing.T, round int, written map[string]int64) {
	t.Helper()
	found := map[string]int64{}
	m.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
		answer, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: fmt.Appendf(nil, "%d/", round), RangeEnd: fmt.Appendf(nil, "%d0", round)}) // "0" follows "/"
		if err != nil {
			return err
		}
		for _, kv := range answer.Kvs {
			if string(kv.Value) == valueOf(string(kv.Key)) {
				found[string(kv.Key)] = kv.ModRevision
			}
		}
		return nil
	})
	lost := 0
	for key, revision := range written {
		if found[key] != revision {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("round %d: of %d acknowledged writes %d are lost", round, len(written), lost)
	}
}
