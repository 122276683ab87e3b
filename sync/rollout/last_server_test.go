package rollout_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

var bothPeers = []string{"192.0.2.2", "192.0.2.3"}

// lose keeps the API servers of some hosts down until they count as gone.
func (n *stackedNode) lose(hosts ...string) {
	n.downHosts = hosts
	for end := time.Now().Add(peers.UnreadyTimeout + 2*time.Minute); time.Now().Before(end); time.Sleep(time.Minute) {
		n.ObservePeers(n.t.Context())
	}
}

// losePeersDuringChange takes both peers down at the first health check of the next change.
func (n *stackedNode) losePeersDuringChange() {
	n.judge = func(context.Context, health.DesiredState) error {
		n.downHosts = bothPeers
		return nil
	}
}

// goAloneAfter passes --alone after a delay, which ends any wait for the peers, and returns that time.
func (n *stackedNode) goAloneAfter(delay time.Duration) time.Time {
	aloneAt := time.Now().Add(delay)
	n.IsAlone = func() bool { return time.Now().After(aloneAt) }
	return aloneAt
}

func (n *stackedNode) newFlagRevision(commit, etcdVersion string) state.Revision {
	return n.newRevision(newAPIServerRevision(n.t, commit, "v1.37.2", "--emulated-version=1.36", "--event-ttl=2h"), etcdVersion, "")
}

func (n *stackedNode) wantPeersWait(err error, texts ...string) {
	n.t.Helper()
	if wait, isWaiting := errors.AsType[*rollout.PreflightError](err); !isWaiting || wait.Check != lifecycle.CheckPeers || wait.RetryAt.IsZero() {
		n.t.Errorf("the error is %v, want a wait for the peers with a retry", err)
	}
	for _, text := range texts {
		wantErrorText(n.t, err, text)
	}
}

func TestRollout_KeepsTheLastAPIServer(t *testing.T) {
	const problem = "this node has the last one that works"
	runStacked(t, "an update waits without a slot until one peer is ready", func(t *testing.T, n *stackedNode) {
		next := n.newFlagRevision("c2", "3.6.16")
		n.lose(bothPeers...)
		n.wantPeersWait(n.apply(next, lifecycle.Held), problem, "n2 and of n3", "perch sync --alone")
		n.fleet.were(t, "")
		n.downHosts = bothPeers[:1]
		n.mustApply(next, lifecycle.Confirmed)
	})
	runStacked(t, "the first ten minutes promise no end of the wait", func(t *testing.T, n *stackedNode) {
		n.downHosts = bothPeers
		err := n.apply(n.next, lifecycle.Held)
		if n.wantPeersWait(err, problem); strings.Contains(err.Error(), "at most") {
			t.Errorf("the error names a limit: %v", err)
		}
	})
	runStacked(t, "an update of etcd waits, unless it is alone", func(_ *testing.T, n *stackedNode) {
		next := n.newRevision(newAPIServerRevision(n.t, "c2", "v1.37.2", "--emulated-version=1.36"), "3.6.17", "")
		n.lose(bothPeers...)
		n.wantPeersWait(n.apply(next, lifecycle.Held), problem)
		n.IsAlone = alwaysAlone
		n.mustApply(next, lifecycle.Confirmed)
	})
	runStacked(t, "a drift repair waits", func(t *testing.T, n *stackedNode) {
		edited := n.newFlagRevision("c2", "3.6.16").Manifests.Of("kube-apiserver.yaml")
		n.write(edited.File, string(edited.Bytes(1)))
		n.lose(bothPeers...)
		_, err := n.Heal(t.Context())
		n.wantPeersWait(err, problem)
	})
	runStacked(t, "a restart waits, unless a certificate is overdue", func(_ *testing.T, n *stackedNode) {
		n.lose(bothPeers...)
		n.wantPeersWait(n.restartPods(rollout.Restart{}, lifecycle.Held), problem, "perch restart --alone")
		_ = n.restartPods(rollout.Restart{IsOverdue: true}, lifecycle.Confirmed)
	})
	runStacked(t, "an update of another Pod proceeds", func(_ *testing.T, n *stackedNode) {
		n.lose(bothPeers...)
		next := withPods(n.first, "web=web:1")
		n.mustApply(next, lifecycle.Confirmed)
	})
	runStacked(t, "a node whose own API server is down proceeds", func(_ *testing.T, n *stackedNode) {
		n.lose("127.0.0.1", bothPeers[0], bothPeers[1])
		n.mustApply(n.newFlagRevision("c2", "3.6.16"), lifecycle.Confirmed)
	})
	runStacked(t, "an operator's rollback proceeds", func(_ *testing.T, n *stackedNode) {
		next := n.newFlagRevision("c2", "3.6.16")
		next.Source = state.SourceOperator
		n.lose(bothPeers...)
		n.mustApply(next, lifecycle.Confirmed)
	})
	runStacked(t, "the revert of an unfinished change proceeds", func(_ *testing.T, n *stackedNode) {
		n.interruptAt(withPods(n.newFlagRevision("c2", "3.6.16"), "web=web:1"), "web:1")
		n.lose(bothPeers...)
		n.mustApply(n.first, lifecycle.Confirmed)
	})
	runStacked(t, "a fix proceeds", func(_ *testing.T, n *stackedNode) {
		n.interruptAt(withPods(n.first, "web=web:1"), "web:1")
		n.lose(bothPeers...)
		n.mustApply(n.newFlagRevision("c3", "3.6.16"), lifecycle.Confirmed)
	})
}

func TestRollout_KeepsTheLastAPIServerDuringAChange(t *testing.T) {
	runStacked(t, "an update that has stopped nothing yet is given up without blame", func(t *testing.T, n *stackedNode) {
		next := n.newFlagRevision("c2", "3.6.17")
		n.write("dns.yaml", string(manifestOf(t, "dns.yaml", dns("dns:edited", "")).Bytes(1))) // To restore this Pod stops no server.
		n.goAloneAfter(time.Hour)
		n.duringSnapshot(func() { n.downHosts = bothPeers })
		before := n.stat("etcd.yaml")
		n.mustApply(next, lifecycle.RolledBack, "the last one that works")
		if !n.stat("etcd.yaml").ModTime().Equal(before.ModTime()) {
			t.Error("the manifest of etcd was written")
		}
		n.duringSnapshot(func() {})
		n.downHosts = nil
		n.mustApply(next, lifecycle.Confirmed)
	})
	runStacked(t, "an update that has replaced etcd waits, because its rollback would stop the server too", func(t *testing.T, n *stackedNode) {
		n.losePeersDuringChange()
		aloneAt := n.goAloneAfter(time.Hour)
		n.mustApply(n.newFlagRevision("c2", "3.6.17"), lifecycle.Confirmed)
		if time.Now().Before(aloneAt) {
			t.Error("the update has ended before the operator allowed it")
		}
	})
	runStacked(t, "a drift repair is postponed halfway", func(t *testing.T, n *stackedNode) {
		member := manifestOf(t, "etcd.yaml", strings.Replace(peerEtcdYAML, "[etcd,", "[etcd, --log-level=debug,", 1))
		n.write(member.File, string(member.Bytes(1)))
		server := n.newFlagRevision("c2", "3.6.16").Manifests.Of("kube-apiserver.yaml")
		n.write(server.File, string(server.Bytes(1)))
		n.losePeersDuringChange()
		n.goAloneAfter(time.Hour)
		_, err := n.Heal(t.Context())
		n.wantPeersWait(err, "kube-apiserver was not changed")
	})
	runStacked(t, "a restart is postponed halfway", func(_ *testing.T, n *stackedNode) {
		n.losePeersDuringChange()
		n.wantPeersWait(n.restartPods(rollout.Restart{}, lifecycle.Held), "kube-apiserver was not changed")
	})
}
