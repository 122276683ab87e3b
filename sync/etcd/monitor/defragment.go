package monitor

import (
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// These thresholds are those of OpenShift (cluster-etcd-operator, defragcontroller.go).
	minDatabaseBytes = 100 << 20
	minUnusedPercent = 45
	// minOtherMembers is the number of members that keep a quorum while this one restarts.
	minOtherMembers = 2
	// restartInterval is the shortest time between two restarts, and settleTimeout the time after which one has had its effect.
	restartInterval = 24 * time.Hour
	settleTimeout   = time.Hour
)

// defragmentationPlan is the decision on a restart. Its zero value means that none is needed.
type defragmentationPlan struct {
	// restart is the record to store once the restart has started. It is nil unless one is due.
	restart *state.Defragmentation
	pod     string
	// obstacle explains why a database that needs a restart does not get one.
	obstacle *lifecycle.Advice
}

// PodToDefragment returns the Pod that should be restarted now, or an empty string.
func (m *Monitor) PodToDefragment() string {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.plan.pod
}

// RecordRestart records that the restart for a defragmentation has started.
func (m *Monitor) RecordRestart() error {
	m.mutex.Lock()
	restart := m.plan.restart
	m.plan = defragmentationPlan{}
	if restart != nil {
		restart.Time = state.Now()
		m.lastRestart = restart
	}
	m.mutex.Unlock()
	if restart == nil {
		return nil
	}
	return state.SaveDefragmentation(m.StateDir, *restart)
}

// planDefragmentation must be called with the mutex held, so that it cannot miss a restart that begins meanwhile.
func (m *Monitor) planDefragmentation(member render.Manifest, o state.EtcdObservation) defragmentationPlan {
	if m.lastRestart == nil {
		m.lastRestart = state.ReadDefragmentation(m.StateDir)
	}
	if last := m.lastRestart; last != nil && !last.HasShrunk && o.SizeBytes < last.SizeBytes {
		last.HasShrunk = true
		_ = state.SaveDefragmentation(m.StateDir, *last) // Without the record, the next process only warns.
	}
	return decideOnRestart(member, o, m.lastRestart, time.Now())
}

// decideOnRestart returns the plan for a member. The last restart may be nil.
func decideOnRestart(member render.Manifest, o state.EtcdObservation, last *state.Defragmentation, now time.Time) defragmentationPlan {
	unused := o.SizeBytes - o.InUseBytes
	isWorthwhile := o.SizeBytes >= minDatabaseBytes && unused >= o.SizeBytes/100*minUnusedPercent
	// With an alarm, no rollout slot can be taken.
	if !isWorthwhile || len(o.Others) < minOtherMembers || len(o.Alarms) > 0 {
		return defragmentationPlan{}
	}
	block := func(problem, fix string) defragmentationPlan {
		return defragmentationPlan{obstacle: &lifecycle.Advice{Problem: "etcd is not defragmented automatically, because " + problem, Fix: fix}}
	}
	component, _ := controlplane.Find(member.Pod, controlplane.Etcd)
	threshold := etcd.StartupDefragmentationBytes(component)
	hadNoEffect := last != nil && !last.HasShrunk && last.Digest == member.Digest
	switch {
	case threshold == 0:
		return block("it does not defragment when it starts", "add "+etcd.StartupDefragmentationFlag(component.Version())+" to its manifest")
	case unused < threshold:
		return defragmentationPlan{}
	case hadNoEffect && now.Sub(last.Time).Abs() > settleTimeout:
		return block("its last restart did not shrink the database", "check etcd's log, and run `perch etcd defrag`")
	case last != nil && now.Sub(last.Time).Abs() < restartInterval:
		return defragmentationPlan{}
	}
	if err := etcd.LocateData(member).CheckRoomToDefragment(o.InUseBytes); err != nil {
		return defragmentationPlan{obstacle: &lifecycle.Advice{Problem: "etcd is not defragmented automatically", Detail: err.Error(), Fix: "free up space"}}
	}
	return defragmentationPlan{pod: member.String(), restart: &state.Defragmentation{Digest: member.Digest, SizeBytes: o.SizeBytes}}
}
