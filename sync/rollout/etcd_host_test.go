package rollout_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	etcdClientAddress = "192.0.2.21:2379"
	movedClientPort   = "192.0.2.21:2479"
)

// newEtcdHostRevision returns a member that serves its clients at an address, and the other Pods.
func newEtcdHostRevision(t *testing.T, commit, address, argument string, others ...render.Manifest) state.Revision {
	t.Helper()
	const format = "%s    command: [etcd, '--listen-client-urls=https://%s', '--advertise-client-urls=https://%[2]s']\n    args: [%s]\n"
	member, err := render.Parse("etcd.yaml", fmt.Appendf(nil, format, pod("etcd", "etcd:3.6.11"), address, argument))
	if err != nil {
		t.Fatal(err)
	}
	r := revision(commit)
	r.ContentID = "content-" + commit
	r.Manifests = append(render.Manifests{member}, others...)
	r.Digest = r.Manifests.Digest()
	return r
}

// runEtcdHost is like runUsedCluster for a host that has only etcd.
func runEtcdHost(t *testing.T, name string, test func(*testing.T, *usedCluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &usedCluster{machine: newMachine(t), isEndpointDown: func() bool { return false }, onHealthCheck: func() {}}
			c.connect()
			c.mustApply(newEtcdHostRevision(t, "c1", etcdClientAddress, ""), lifecycle.Confirmed)
			test(t, c)
		})
	})
}

func TestRollout_RefusesToCutEtcdOff(t *testing.T) {
	for address, subject := range map[string]string{
		movedClientPort:   "kube-system/etcd client port 2379 -> 2479",
		"192.0.2.31:2379": "client address of etcd for content content-c2",
	} {
		runEtcdHost(t, "a move to "+address+" needs the printed override", func(t *testing.T, c *usedCluster) {
			next := newEtcdHostRevision(t, "c2", address, "")
			c.mustApply(next, lifecycle.Refused, "push a revert", "guard: EtcdClient", subject)
			next.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: subject}}
			c.mustApply(next, lifecycle.Confirmed)
		})
	}
	runEtcdHost(t, "a URL that does not answer may go", func(t *testing.T, c *usedCluster) {
		c.isEtcdDown = true
		c.mustApply(newEtcdHostRevision(t, "c2", movedClientPort, ""), lifecycle.Confirmed)
	})
	runEtcdHost(t, "a refusal outlasts an outage and a reboot, until Retry clears it", func(t *testing.T, c *usedCluster) {
		next := newEtcdHostRevision(t, "c2", movedClientPort, "")
		c.mustApply(next, lifecycle.Refused)
		c.isEtcdDown = true
		c.mustApply(next, lifecycle.Refused)
		if err := c.Store.SaveLastSync(state.LastSync{Time: time.Now(), Outcome: lifecycle.Refused, Desired: &next.Origin}); err != nil {
			t.Fatal(err)
		}
		c.stop()
		c.start()
		c.connect()
		c.mustApply(next, lifecycle.Refused)
		if _, err := c.Retry(nil); err != nil {
			t.Fatal(err)
		}
		c.mustApply(next, lifecycle.Confirmed)
	})
	runEtcdHost(t, "an operator's rollback is exempt", func(t *testing.T, c *usedCluster) {
		next := newEtcdHostRevision(t, "c2", movedClientPort, "")
		next.Source = state.SourceOperator
		c.mustApply(next, lifecycle.Confirmed)
	})
	runEtcdHost(t, "the fix of a failed change is exempt", func(t *testing.T, c *usedCluster) {
		c.judge = func(context.Context, health.DesiredState) error {
			return &health.UnhealthyError{Reason: "another program has the port"}
		}
		c.mustApply(newEtcdHostRevision(t, "c2", etcdClientAddress, "--log-level=debug"), lifecycle.Degraded)
		c.judge = c.checkHealth
		c.mustApply(newEtcdHostRevision(t, "c3", movedClientPort, ""), lifecycle.Confirmed)
	})
}

func TestRollout_KeepsTheEndpointOnAnEtcdHost(t *testing.T) {
	runEtcdHost(t, "only the second rollback blocks", func(t *testing.T, c *usedCluster) {
		next := newEtcdHostRevision(t, "c2", etcdClientAddress, losesEndpoint)
		c.mustApply(next, lifecycle.RolledBack, "control-plane endpoint", "perch sync --alone")
		c.mustApply(next, lifecycle.Refused, "backing off")
		time.Sleep(time.Hour)
		if c.mustApply(next, lifecycle.RolledBack); !c.isBlocked(next) {
			t.Error("the revision is not blocked")
		}
	})
	runEtcdHost(t, "a good commit passes after a restart of the API servers", func(t *testing.T, c *usedCluster) {
		recoversAt := time.Now().Add(40 * time.Second)
		c.onHealthCheck = func() { c.isEndpointDown = func() bool { return time.Now().Before(recoversAt) } }
		next := newEtcdHostRevision(t, "c2", etcdClientAddress, "--log-level=debug")
		c.mustApply(next, lifecycle.RolledBack)
		time.Sleep(time.Hour)
		c.mustApply(next, lifecycle.Confirmed)
	})
	runEtcdHost(t, "a stacked node does not ask", func(t *testing.T, c *usedCluster) {
		server := newUsedRevision(t, "c2", nil).Manifests[0]
		c.mustApply(newEtcdHostRevision(t, "c2", etcdClientAddress, "", server), lifecycle.Confirmed)
		c.mustApply(newEtcdHostRevision(t, "c3", etcdClientAddress, losesEndpoint, server), lifecycle.Confirmed)
	})
}
