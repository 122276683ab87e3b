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
	m.addFailingPod(state.FailingPod{File: "vip.yaml", IsExplained: true})
	return m
}

// addFailingPod records a failure. Without a digest, it is one of the installed manifest.
func (m *machine) addFailingPod(pod state.FailingPod) {
	m.t.Helper()
	pod.Digest = cmp.Or(pod.Digest, m.read(pod.File).Digest)
	pod.Reason = "it is not ready"
	last := m.Store.LastSync()
	last.Pods.Failing = append(last.Pods.Failing, pod)
	if err := m.Store.SaveLastSync(last); err != nil {
		m.t.Fatal(err)
	}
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

func TestRollout_BlocksNoChangeOfAPodWhoseServerKeepsCrashing(t *testing.T) {
	m := newMachineAfterOutage(t)
	m.addFailingPod(state.FailingPod{File: "kube-apiserver.yaml"})
	m.judge = unhealthyWith("vip:2") // The server is down again during the change, and up during the rollback.
	good := revision("c2", "etcd=etcd:1", "kube-apiserver=api:1", "vip=vip:2", "web=web:1")
	m.apply(good, lifecycle.RolledBack)
	m.wantFate(good, fateBackoff)
}

func TestRollout_KeepsTheFixOfACrashingServerWhileAPodFromItsOutageBacksOff(t *testing.T) {
	m := newMachineAfterOutage(t)
	m.addFailingPod(state.FailingPod{File: "kube-apiserver.yaml"})
	m.judge = unhealthyWith("vip:1")
	m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver=api:2", "vip=vip:1", "web=web:1"), lifecycle.Confirmed)
}

func TestRollout_ExemptsNoPodForTheFailureOfAnotherManifest(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "vip=vip:1", "web=web:1"), lifecycle.Confirmed)
	m.addFailingPod(state.FailingPod{File: "vip.yaml", Digest: "replaced"})
	m.apply(revision("c2", "vip=vip:1", "web=web:2"), lifecycle.Confirmed)
	if unhealthy := m.Store.State().CurrentUpdate().Unhealthy; len(unhealthy) > 0 {
		t.Errorf("unhealthy before the update: %v, want none", unhealthy)
	}
}

func TestRollout_RecordsWhetherAPodFromAnOutageWasUnhealthy(t *testing.T) {
	const server = "kube-apiserver.yaml"
	for name, tt := range map[string]struct {
		etcd, api, vip, web, unhealthyImage string
		alsoFailing                         state.FailingPod
		wantUnhealthy                       bool
	}{
		"the Pod changes":                              {vip: "vip:2"},
		"the API server changes":                       {api: "api:2"},
		"etcd changes":                                 {etcd: "etcd:2"},
		"another Pod changes":                          {web: "web:2", wantUnhealthy: true},
		"the Pod changes while the API server is down": {vip: "vip:2", unhealthyImage: "api:1", wantUnhealthy: true},
		"the Pod changes while etcd is down":           {vip: "vip:2", unhealthyImage: "etcd:1", wantUnhealthy: true},
		"the Pod changes while another Pod is down":    {vip: "vip:2", unhealthyImage: "web:1"},
		"the Pod changes while the API server keeps crashing": {
			vip: "vip:2", alsoFailing: state.FailingPod{File: server}, wantUnhealthy: true,
		},
		"the Pod changes while another Pod keeps crashing": {vip: "vip:2", alsoFailing: state.FailingPod{File: "web.yaml"}},
		"the Pod changes after the API server has lacked etcd": {
			vip: "vip:2", alsoFailing: state.FailingPod{File: server, IsExplained: true},
		},
		"the Pod changes after a crashing API server was replaced": {
			vip: "vip:2", alsoFailing: state.FailingPod{File: server, Digest: "replaced"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachineAfterOutage(t)
			m.unhealthyImages(tt.unhealthyImage)
			if tt.alsoFailing.File != "" {
				m.addFailingPod(tt.alsoFailing)
			}
			m.apply(revision("c2", "etcd="+cmp.Or(tt.etcd, "etcd:1"), "kube-apiserver="+cmp.Or(tt.api, "api:1"),
				"vip="+cmp.Or(tt.vip, "vip:1"), "web="+cmp.Or(tt.web, "web:1")), lifecycle.Confirmed)
			unhealthy := m.Store.State().CurrentUpdate().Unhealthy
			if got := slices.Contains(unhealthy, "vip.yaml"); got != tt.wantUnhealthy {
				t.Errorf("unhealthy before the update: %v, want vip.yaml among them: %t", unhealthy, tt.wantUnhealthy)
			}
		})
	}
}
