//go:build e2efleet

package multinode

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// harmlessEtcdFlag restarts etcd, and changes nothing that a client could notice.
const harmlessEtcdFlag = "--max-wals=6"

// slowRollbackTimeout covers the rollback of an API server that runs, but never starts to serve. It gets the 250 seconds of
// kubeadm's startup probe and the grace period of its predecessor, however short health.deadline is.
const slowRollbackTimeout = 8 * time.Minute

// TestOutage_RollbackKeepsTheQuorum pushes a good etcd and a broken scheduler. Another node dies once the new etcd is healthy.
func TestOutage_RollbackKeepsTheQuorum(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	w := newImportedWorld(ctx, t, gracefulSettings)
	w.adoptWithSlots(ctx, "")
	observers := w.Observe()
	w.addBaseFlag("etcd", harmlessEtcdFlag)
	w.addBaseFlag("kube-scheduler", node.CrashingSchedulerFlag)
	bad := w.git.CommitAll("Tune etcd and the scheduler")
	changing := w.awaitFlag("kube-scheduler", node.CrashingSchedulerFlag)
	dead := w.findOtherFollower(ctx, changing)
	if err := dead.Down(ctx); err != nil {
		t.Fatal(err)
	}

	w.awaitState(changing, "begins its rollback", isRollingBack)
	rollbackStart := time.Now()
	w.awaitState(changing, "names the missing member", func(r cluster.Remembers) bool {
		return isRollingBack(r) && strings.Contains(r.InFlight.Back.Degraded, "member "+dead.Name)
	})
	time.Sleep(30 * time.Second) // The agent tries again.
	if !hasFlag(changing, "etcd", harmlessEtcdFlag) || hasFlag(changing, "kube-scheduler", node.CrashingSchedulerFlag) {
		t.Fatalf("%s does not run the new etcd beside the old scheduler\n%s", changing.Name, w.logs())
	}
	if blocked := w.label(changing.Name, "perch/condemned"); blocked != bad {
		t.Errorf("during the wait, %s blocks the commit %q, want %s", changing.Name, blocked, bad)
	}

	if err := dead.Up(ctx); err != nil {
		t.Fatal(err)
	}
	w.Say("%s is on again", dead.Name)
	stored := w.awaitState(changing, "finishes its rollback", isIdle)
	if len(stored.Rejected) != 1 || hasFlag(changing, "etcd", harmlessEtcdFlag) {
		t.Errorf("%s has not restored etcd and blocked the commit: %+v\n%s", changing.Name, stored, w.logs())
	}
	observers.Stop(t)
	for _, failure := range observers.Traffic.Writes.Failures {
		if failure.At.After(rollbackStart) {
			t.Errorf("a write has failed %s after the start of the rollback: %v", failure.At.Sub(rollbackStart), failure.Error)
		}
	}
}

// TestOutage_BlocksNoGoodCommit pulls the cable of the changing node until its rollback has begun.
func TestOutage_BlocksNoGoodCommit(t *testing.T) {
	const harmlessFlag = "--profiling=false"
	ctx := limit(t, 30*time.Minute)
	w := newImportedWorld(ctx, t, localEtcdSettings)
	w.health = "deadline: 75s, soak: 3s"
	w.adoptWithSlots(ctx, "")
	w.addBaseFlag("kube-apiserver", harmlessFlag)
	good := w.git.CommitAll("Turn profiling off")
	changing := w.awaitFlag("kube-apiserver", harmlessFlag)
	if err := changing.Cut(); err != nil {
		t.Fatal(err)
	}
	w.await(slowRollbackTimeout, changing.Name+" begins its rollback", func() bool {
		stored, err := changing.Remembers()
		return err == nil && isRollingBack(stored)
	})
	if err := changing.Mend(); err != nil {
		t.Fatal(err)
	}
	stored := w.awaitState(changing, "finishes its rollback", isIdle)
	if len(stored.Rejected) > 0 || len(stored.Deferred) != 1 || !strings.Contains(stored.Deferred[0].Reason, "had no quorum") {
		t.Fatalf("%s does not back off because of the quorum: %+v\n%s", changing.Name, stored, w.logs())
	}
	w.Say("%s", stored.Deferred[0].Reason)
	// The backoff takes ten minutes.
	w.await(15*time.Minute, changing.Name+" confirms its retry", func() bool { return changing.Runs(good) })
	w.awaitAll(good, 4*time.Minute)
}

func isRollingBack(r cluster.Remembers) bool { return r.InFlight != nil && r.InFlight.Back != nil }
func isIdle(r cluster.Remembers) bool        { return r.InFlight == nil }

func (w *world) addBaseFlag(component, flag string) {
	command := "    - " + component + "\n"
	w.git.Repo.Edit("base/"+component+".yaml", command, command+"    - "+flag+"\n")
}

func hasFlag(m *cluster.Member, component, flag string) bool {
	manifest, err := os.ReadFile(filepath.Join(m.ManifestDir, component+".yaml"))
	return err == nil && strings.Contains(string(manifest), flag)
}

// awaitFlag returns the first node that writes a flag to the manifest of a component.
func (w *world) awaitFlag(component, flag string) *cluster.Member {
	w.t.Helper()
	var index int
	w.await(5*time.Minute, "a node changes its "+component, func() bool {
		index = slices.IndexFunc(w.Nodes[:], func(m *cluster.Member) bool { return hasFlag(m, component, flag) })
		return index >= 0
	})
	return w.Nodes[index]
}

func (w *world) awaitState(m *cluster.Member, what string, condition func(cluster.Remembers) bool) (stored cluster.Remembers) {
	w.t.Helper()
	w.await(5*time.Minute, m.Name+" "+what, func() bool {
		var err error
		stored, err = m.Remembers()
		return err == nil && condition(stored)
	})
	return stored
}

// findOtherFollower returns another node whose death causes no election.
func (w *world) findOtherFollower(ctx context.Context, except *cluster.Member) *cluster.Member {
	w.t.Helper()
	leader, _, err := w.EtcdLeader(ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	return w.Nodes[slices.IndexFunc(w.Nodes[:], func(m *cluster.Member) bool { return m != except && m != leader })]
}
