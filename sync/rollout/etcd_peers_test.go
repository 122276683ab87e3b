package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	listedPeerURL    = "https://192.0.2.21:2380"
	movedPeerPort    = "https://192.0.2.21:2480"
	movedPeerAddress = "https://192.0.2.31:2380"
)

func (m hookedMember) Membership(context.Context, *corev1.Pod) (etcd.Membership, error) {
	if m.hooks.Members == nil {
		return etcd.Membership{}, context.DeadlineExceeded
	}
	return etcd.Membership{Local: 1, Members: m.hooks.Members}, nil
}

func newPeerRevision(t *testing.T, commit, listeners, advertised string) state.Revision {
	t.Helper()
	return newEtcdHostRevision(t, commit, etcdClientAddress, fmt.Sprintf("'--listen-peer-urls=%s', '--initial-advertise-peer-urls=%s'", listeners, advertised))
}

// runWithPeers is like runEtcdHost for a member that has listedPeerURL in a list with another member.
func runWithPeers(t *testing.T, name string, test func(*testing.T, *usedCluster)) {
	t.Helper()
	runEtcdHost(t, name, func(t *testing.T, c *usedCluster) {
		c.Cluster.Etcd, c.Etcd = quietEtcdHooks()
		c.Etcd.IsRunning = true
		c.Etcd.Members = []etcd.Member{{ID: 1, PeerURLs: []string{listedPeerURL}}, {ID: 2, PeerURLs: []string{"https://etcd-2:2380"}}}
		c.connect()
		c.mustApply(newPeerRevision(t, "c2", listedPeerURL, listedPeerURL), lifecycle.Confirmed)
		test(t, c)
	})
}

func TestRollout_KeepsThePeerURL(t *testing.T) {
	for url, subject := range map[string]string{movedPeerPort: "kube-system/etcd peer port 2380 -> 2480", movedPeerAddress: "peer address of etcd for content content-c3"} {
		runWithPeers(t, "a move to "+url+" needs the printed override", func(t *testing.T, c *usedCluster) {
			next := newPeerRevision(t, "c3", url, url)
			c.mustApply(next, lifecycle.Refused, "push a revert", subject)
			next.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: subject}}
			c.mustApply(next, lifecycle.Confirmed)
			c.mustApply(newPeerRevision(t, "c4", listedPeerURL, listedPeerURL), lifecycle.Confirmed)
		})
	}
	runWithPeers(t, "the advised move passes, and only a rollback undoes it at once", func(t *testing.T, c *usedCluster) {
		c.mustApply(newPeerRevision(t, "c3", listedPeerURL+","+movedPeerPort, listedPeerURL), lifecycle.Confirmed)
		last := newPeerRevision(t, "c4", movedPeerPort, movedPeerPort)
		c.mustApply(last, lifecycle.Refused)
		c.Etcd.Members[0].PeerURLs = []string{movedPeerPort}
		c.mustApply(last, lifecycle.Confirmed)
		revert := newPeerRevision(t, "c5", listedPeerURL, listedPeerURL)
		c.mustApply(revert, lifecycle.Refused, "2480 -> 2380")
		revert.Source = state.SourceOperator
		c.mustApply(revert, lifecycle.Confirmed)
	})
	runWithPeers(t, "a single member may move", func(t *testing.T, c *usedCluster) {
		c.Etcd.Members = c.Etcd.Members[:1]
		c.mustApply(newPeerRevision(t, "c3", movedPeerPort, listedPeerURL), lifecycle.Confirmed)
	})
	runWithPeers(t, "a host that has lost its address may get another, but keeps its port", func(t *testing.T, c *usedCluster) {
		c.isEtcdDown = true
		c.mustApply(newPeerRevision(t, "c3", movedPeerPort, movedPeerPort), lifecycle.Refused)
		c.mustApply(newPeerRevision(t, "c4", movedPeerAddress, movedPeerAddress), lifecycle.Confirmed)
	})
	runWithPeers(t, "the fix of a failed change is exempt", func(t *testing.T, c *usedCluster) {
		c.judge = func(context.Context, health.DesiredState) error {
			return &health.UnhealthyError{Reason: "another program has the port"}
		}
		c.mustApply(newPeerRevision(t, "c3", listedPeerURL, movedPeerPort), lifecycle.Degraded)
		c.judge = c.checkHealth
		c.mustApply(newPeerRevision(t, "c4", movedPeerPort, movedPeerPort), lifecycle.Confirmed)
	})
}

func TestRollout_JudgesThePeerURLWithoutAMemberList(t *testing.T) {
	for advertised, outcome := range map[string]lifecycle.Outcome{listedPeerURL: lifecycle.Refused, movedPeerPort: lifecycle.Confirmed} {
		runWithPeers(t, "a stalled member would advertise "+advertised, func(t *testing.T, c *usedCluster) {
			c.Etcd.Members = nil
			c.mustApply(newPeerRevision(t, "c3", movedPeerPort, advertised), outcome)
		})
	}
	runWithPeers(t, "a refusal outlasts an outage, a further commit and a reboot, until Retry clears it", func(t *testing.T, c *usedCluster) {
		c.mustApply(newPeerRevision(t, "c3", movedPeerPort, movedPeerPort), lifecycle.Refused)
		c.Etcd.Members = nil
		c.Etcd.IsRunning = false
		next := newPeerRevision(t, "c4", movedPeerPort, listedPeerURL)
		c.mustApply(next, lifecycle.Refused, "perch retry")
		if err := c.Store.SaveLastSync(state.LastSync{Time: time.Now(), Outcome: lifecycle.Refused, Desired: &next.Origin}); err != nil {
			t.Fatal(err)
		}
		c.stop()
		c.start()
		c.Cluster.Etcd, c.Etcd = quietEtcdHooks()
		c.connect()
		c.mustApply(next, lifecycle.Refused)
		if _, err := c.Retry(nil); err != nil {
			t.Fatal(err)
		}
		c.mustApply(next, lifecycle.Confirmed)
	})
}

func TestRollout_KeepsAConfirmedProxyForEtcd(t *testing.T) {
	runEtcdHost(t, "after another tool has replaced the manifest", func(t *testing.T, c *usedCluster) {
		newRevision := func(commit, port, level string) state.Revision {
			server := newUsedRevision(t, commit, map[string]string{"kube-apiserver": "'--etcd-servers=https://127.0.0.1:" + port + "', --v=" + level}).Manifests[0]
			return newEtcdHostRevision(t, commit, "127.0.0.1:2379", "", server)
		}
		direct := newRevision("c2", "2379", "1")
		c.mustApply(direct, lifecycle.Confirmed)
		proxied := newRevision("c3", "23790", "1")
		c.mustApply(proxied, lifecycle.Refused, "local proxy")
		proxied.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "--etcd-servers=https://127.0.0.1:23790 without a local member"}}
		c.mustApply(proxied, lifecycle.Confirmed)
		if err := os.WriteFile(filepath.Join(c.Dir.Path(), "kube-apiserver.yaml"), direct.Manifests[1].Data, 0o600); err != nil {
			t.Fatal(err)
		}
		c.mustApply(newRevision("c4", "23790", "2"), lifecycle.Confirmed)
	})
}
