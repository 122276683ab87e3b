package rollout_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// newMachineAfterOutage returns a node whose Pod vip is ready, but still counts as failing for want of a server.
func newMachineAfterOutage(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1", "vip=vip:1", "web=web:1"), lifecycle.Confirmed)
	vip := state.FailingPod{File: "vip.yaml", Digest: m.read("vip.yaml").Digest, Reason: "it is not ready", IsExplained: true}
	if err := m.Store.SaveLastSync(state.LastSync{Pods: state.PodHealth{Failing: []state.FailingPod{vip}}}); err != nil {
		t.Fatal(err)
	}
	return m
}

// The server may keep crashing, or run on another node, so the outage may go on although all Pods are ready.
func TestRollout_JudgesNoUnrelatedChangeByAPodFromAnOutage(t *testing.T) {
	m := newMachineAfterOutage(t)
	m.judge = unhealthyWith("vip:1")
	m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver=api:1", "vip=vip:1", "web=web:2"), lifecycle.Confirmed)
}

func TestRollout_BlocksABadChangeOfAPodAfterAnOutage(t *testing.T) {
	m := newMachineAfterOutage(t)
	m.judge = unhealthyWith("vip:2")
	bad := revision("c2", "etcd=etcd:1", "kube-apiserver=api:1", "vip=vip:2", "web=web:1")
	m.apply(bad, lifecycle.RolledBack)
	if m.Store.State().Deferred.Has(bad.Digest) {
		t.Error("the revision only backs off, want it blocked")
	}
}

func TestRollout_RecordsWhetherAPodFromAnOutageWasUnhealthy(t *testing.T) {
	for name, tt := range map[string]struct {
		api, vip, web, unhealthyImage string
		wantUnhealthy                 bool
	}{
		"the Pod changes":                              {vip: "vip:2"},
		"the API server changes":                       {api: "api:2"},
		"another Pod changes":                          {web: "web:2", wantUnhealthy: true},
		"the Pod changes while the API server is down": {vip: "vip:2", unhealthyImage: "api:1", wantUnhealthy: true},
		"the Pod changes while etcd is down":           {vip: "vip:2", unhealthyImage: "etcd:1", wantUnhealthy: true},
		"the Pod changes while another Pod is down":    {vip: "vip:2", unhealthyImage: "web:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachineAfterOutage(t)
			m.unhealthyImages(tt.unhealthyImage)
			m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver="+cmp.Or(tt.api, "api:1"),
				"vip="+cmp.Or(tt.vip, "vip:1"), "web="+cmp.Or(tt.web, "web:1")), lifecycle.Confirmed)
			unhealthy := m.Store.State().CurrentUpdate().Unhealthy
			if got := slices.Contains(unhealthy, "vip.yaml"); got != tt.wantUnhealthy {
				t.Errorf("unhealthy before the update: %v, want vip.yaml among them: %t", unhealthy, tt.wantUnhealthy)
			}
		})
	}
}
