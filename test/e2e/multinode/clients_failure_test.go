//go:build e2efleet

package multinode

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestClients_DuringNodeFailure measures what the graceful settings cost when a node fails without warning.
func TestClients_DuringNodeFailure(t *testing.T) {
	testNodeFailure(t, gracefulSettings)
}

// TestClients_DuringPlainNodeFailure measures the baseline with kubeadm's settings.
func TestClients_DuringPlainNodeFailure(t *testing.T) {
	testNodeFailure(t, kubeadmSettings)
}

func testNodeFailure(t *testing.T, s settings) {
	const outage = time.Minute
	ctx := limit(t, 10*time.Minute)
	w := newImportedWorld(ctx, t, s)
	w.run("a follower hangs", func(t *testing.T) {
		leader := w.findEtcdLeader(ctx)
		follower := w.Nodes[(slices.Index(w.Nodes[:], leader)+1)%len(w.Nodes)]
		w.observeClients(ctx, func() {
			if err := follower.SignalProgram("etcd", syscall.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			time.Sleep(outage)
		})
		if err := follower.SignalProgram("etcd", syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		if err := w.AwaitWell(ctx); err != nil {
			t.Fatal(err)
		}
	})
	w.run("the leader loses power", func(t *testing.T) {
		leader := w.findEtcdLeader(ctx)
		w.observeClients(ctx, func() {
			if err := leader.Down(ctx); err != nil {
				t.Fatal(err)
			}
			time.Sleep(outage)
		})
		w.await(2*time.Minute, "the other nodes serve", func() bool { return w.Do(ctx, "GET", "/api/v1/namespaces/default", nil, nil) == nil })
	})
}

func (w *world) findEtcdLeader(ctx context.Context) *cluster.Member {
	w.t.Helper()
	leader, _, err := w.EtcdLeader(ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	return leader
}
