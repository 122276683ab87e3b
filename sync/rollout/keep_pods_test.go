package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

type aloneCaller struct{ rollout.NoCaller }

func (aloneCaller) IsAlone() bool { return true }

func (m *machine) prepareKubeletUpgrade() (state.Maintenance, error) {
	maintenance := state.Maintenance{KeepsPods: true}
	err := m.Rollout.PrepareMaintenance(m.t.Context(), &maintenance, rollout.Options{Fleet: rollout.NoFleet{}, Caller: aloneCaller{}})
	return maintenance, err
}

func TestKeepPods_LeavesAnAdoptedPodUpToDate(t *testing.T) {
	m := newMachine(t)
	m.updates()
	m.write("web.yaml", pod("web", "web:1"))
	m.mustApply(revision("c1", "web=web:1"), lifecycle.Unchanged)
	for range 2 {
		if maintenance, err := m.prepareKubeletUpgrade(); err != nil || len(maintenance.UnkeptPods) > 0 {
			t.Fatalf("got %v and the unkept Pods %v", err, maintenance.UnkeptPods)
		}
	}
	m.mustApply(revision("c1", "web=web:1"), lifecycle.Unchanged)
	pinned := m.read("web.yaml")
	if pinned.Stamp.UID != "u1" {
		t.Errorf("got the stamp %+v, want the Pod's UID", pinned.Stamp)
	}

	edited := strings.Replace(string(pinned.Data), "spec:\n", "spec:\n  priority: 1\n", 1)
	for content, wantsWarning := range map[string]bool{string(pinned.Data): false, edited: true, strings.Replace(edited, "  uid: u1\n", "", 1): false} {
		m.write("web.yaml", content)
		if got := fmt.Sprint(m.Rollout.Warnings(t.Context(), state.Revision{})); strings.Contains(got, "delete metadata.uid") != wantsWarning {
			t.Errorf("got the warnings %s for:\n%s", got, content)
		}
	}
}

func TestKeepPods_OnlyWarnsAboutOtherPods(t *testing.T) {
	for reason, prepare := range map[string]func(*machine){
		"does not manage": func(m *machine) {
			m.mustApply(revision("c2", "dns=dns:1"), lifecycle.Confirmed)
			m.write("web.yaml", pod("web", "web:1"))
		},
		"was edited":    func(m *machine) { m.write("web.yaml", pod("web", "web:2")) },
		"to be healthy": func(m *machine) { m.unhealthyImages("web:1") },
		"is held": func(m *machine) {
			m.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{m.read("web.yaml").String(): {}} })
		},
		"has held the node": func(m *machine) {
			m.hold(func(h *state.Holds) { h.Node = &state.Hold{Reason: "repair"} })
		},
		"mirror Pod": func(m *machine) { m.Mirrors = rollout.UnknownMirrors{} },
		"no sandbox": func(m *machine) {
			m.Node = updating{node{of: m}, func(render.Manifest) (string, error) { return "", errors.New("no sandbox") }}
		},
		"manifest directory": func(m *machine) {
			m.Node = updating{node{of: m}, func(render.Manifest) (string, error) {
				m.write("web.yaml", pod("web", "web:2"))
				return "u1", nil
			}}
		},
	} {
		t.Run(reason, func(t *testing.T) {
			m, _ := newUpdating(t)
			prepare(m)
			m.rebuild()
			maintenance, err := m.prepareKubeletUpgrade()
			if web := m.read("web.yaml"); err != nil || web.Stamp.UID != "" || !strings.Contains(maintenance.UnkeptPods[web.String()], reason) {
				t.Errorf("got %v, the UID %q and the unkept Pods %v", err, web.Stamp.UID, maintenance.UnkeptPods)
			}
		})
	}
}

func TestKeepPods_TransfersTheLeadershipOnlyOfAnUnkeptEtcd(t *testing.T) {
	for _, isKept := range []bool{true, false} {
		m, _ := withEtcd(t)
		if isKept {
			m.updates()
		}
		isTransferred := false
		m.Cluster.Etcd.TransferLeadership = func(context.Context, *corev1.Pod, *corev1.Pod) (string, error) {
			isTransferred = true
			return "", nil
		}
		if _, err := m.prepareKubeletUpgrade(); err != nil || isTransferred == isKept {
			t.Errorf("got %v; etcd is kept: %t, the leadership was transferred: %t", err, isKept, isTransferred)
		}
	}
}

func TestKeepPods_WritesNothingBeforeTheGateOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, etcd := withEtcd(t)
		m.updates()
		m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) { // The first checks have passed by now.
			etcd.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "a member is down"}
			return nil, nil
		}
		if _, err := m.prepareKubeletUpgrade(); err == nil || m.read("etcd.yaml").Stamp.UID != "" {
			t.Errorf("got %v and the stamp %+v, want a wait and no UID", err, m.read("etcd.yaml").Stamp)
		}
	})
}
