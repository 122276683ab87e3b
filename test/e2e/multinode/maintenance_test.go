//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

func TestMaintenance_OnThreeNodes(t *testing.T) {
	ctx := limit(t, 25*time.Minute)
	w := newImportedWorld(ctx, t, gracefulSettings)
	w.adoptWithSlots(ctx, "")
	w.run("all nodes ask at once during a rollout", func(t *testing.T) { w.rebootDuringRollout(ctx, t) })
	w.run("the playbook reboots all nodes", func(t *testing.T) { w.rebootWithAnsible(ctx, t) })
}

func (w *world) rebootDuringRollout(ctx context.Context, t *testing.T) {
	t.Helper()
	observers := w.Observe()
	w.git.Repo.Edit("base/etcd.yaml", node.Etcd36, node.Etcd37)
	commit := w.git.CommitAll("Upgrade etcd")
	w.await(3*time.Minute, "a node has started the change", func() bool {
		return slices.ContainsFunc(w.Nodes[:], func(m *cluster.Member) bool { return strings.Contains(w.rawLog(m), "changing this node") })
	})
	var out atomic.Int32
	w.onAllNodes(func(m *cluster.Member) error {
		output, err := m.Do(ctx, m.Agent().Command("hold", "--slot", "--reason", "new kernel")...)
		if w.Say("%s: %s", m.Name, output); err != nil {
			return err
		}
		if out.Add(1) > 1 {
			return fmt.Errorf("%s is admitted beside another node", m.Name)
		}
		output, err = m.Do(ctx, m.Agent().Command("fleet", "status", "--kubeconfig", w.Kubeconfig)...)
		if !strings.Contains(output, "Maintenance: node "+m.Name) || !strings.Contains(output, "new kernel") {
			t.Errorf("the fleet's status does not show the maintenance of %s: %v\n%s", m.Name, err, output)
		}
		if err := m.Reboot(ctx); err != nil {
			return err
		}
		out.Add(-1) // From here on, the quorum shows whether the slot is freed too early.
		output, err = m.Do(ctx, m.Agent().Command("release", "--wait")...)
		w.Say("%s: %s", m.Name, output)
		return err
	})
	w.awaitAll(commit, 10*time.Minute)
	observers.Stop(t)
	w.neverTwo(observers, cluster.InFlight)
	w.wantNoBlame(t)
}

func (w *world) wantNoBlame(t *testing.T) {
	t.Helper()
	for _, m := range w.Nodes {
		for _, text := range []string{"rolling back", "suspect", "Refused"} {
			if strings.Contains(w.rawLog(m), text) {
				t.Errorf("the log of %s contains %q:\n%s", m.Name, text, w.agentLog(m))
			}
		}
	}
}

func (w *world) rebootWithAnsible(ctx context.Context, t *testing.T) {
	t.Helper()
	a := w.newAnsible(ctx)
	cordoned := w.Nodes[1]
	a.kubectl(ctx, "cordon", cordoned.Name)
	observers := w.Observe()
	var rebooted []string
	stop := a.serveRestarts(ctx, func(m *cluster.Member) error {
		rebooted = append(rebooted, m.Name)
		return m.Reboot(ctx)
	})
	a.mustPlay(ctx, "reboot.yaml")
	stop()
	observers.Stop(t)
	if !slices.Equal(rebooted, cluster.Names[:]) {
		t.Errorf("got the reboots %q, want one of each node", rebooted)
	}
	a.wantOnlyCordoned(ctx, cordoned.Name)
	w.wantNoBlame(t)
}
