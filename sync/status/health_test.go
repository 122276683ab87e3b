package status_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// What nobody knows is not called healthy, and what was healthy once is not if somebody sees that it is not.
func TestWhetherANodeIsHealthy(t *testing.T) {
	pods := func(ready, known bool) *health.Report {
		return &health.Report{Pods: []health.PodReport{{Ready: true, Known: true}, {Ready: ready, Known: known}}}
	}
	runs := state.State{Confirmed: &state.Origin{}, Evidence: "kubelet Pods API"}
	found := state.State{Confirmed: &state.Origin{}}
	changing := state.State{Confirmed: &state.Origin{}, Evidence: "kubelet Pods API", InProgress: &state.Transaction{}}
	degraded := state.State{Confirmed: &state.Origin{}, Evidence: "kubelet Pods API", InProgress: &state.Transaction{StuckReason: "no disk"}}
	for _, c := range []struct {
		name   string
		state  state.State
		now    *health.Report
		unseen string
		checks bool
		want   status.Health
	}{
		{"nothing runs", state.State{}, nil, "", true, ""},
		{"the last check was good", runs, nil, "", true, status.Healthy},
		{"it was found, and never checked", found, nil, "", true, status.Unknown},
		{"nothing is checked any more", runs, nil, "", false, status.NotChecked},
		{"all Pods are ready", found, pods(true, true), "", true, status.Healthy},
		{"a Pod is not", runs, pods(false, true), "", true, status.Unhealthy},
		{"a Pod cannot be seen", runs, pods(false, false), "", true, status.Unknown},
		{"nobody can be asked", runs, nil, "no such folder", true, status.Unknown},
		{"it changes", changing, nil, "", true, status.Unknown},
		{"it is degraded, and its Pods are ready by now", degraded, pods(true, true), "", true, status.Unhealthy},
	} {
		n := status.New(c.state, state.Holds{}, nil)
		n.Live, n.LiveError = c.now, c.unseen
		if n.UpdateHealth(c.checks); n.Health != c.want {
			t.Errorf("%s: %q, want %q", c.name, n.Health, c.want)
		}
	}
}

func TestNode_IsUnhealthyWithItsEtcd(t *testing.T) {
	for name, test := range map[string]struct {
		etcd state.EtcdObservation
		want status.Health
	}{
		"it is emptied":     {state.EtcdObservation{Loss: "its revision fell from 9 to 1"}, status.Unhealthy},
		"it is full":        {state.EtcdObservation{Alarms: []string{"NOSPACE"}}, status.Unhealthy},
		"it has split":      {state.EtcdObservation{Foreign: []string{"cp-2"}}, status.Unhealthy},
		"it has no quorum":  {state.EtcdObservation{LacksQuorum: true}, status.Unhealthy},
		"it is nearly full": {state.EtcdObservation{SizeBytes: 99, QuotaBytes: 100}, status.Healthy},
	} {
		t.Run(name, func(t *testing.T) {
			n := status.New(state.State{Confirmed: &state.Origin{}}, state.Holds{}, nil)
			n.Live = &health.Report{Pods: []health.PodReport{{Ready: true, Known: true}}}
			n.Etcd = &test.etcd
			if n.UpdateHealth(true); n.Health != test.want {
				t.Errorf("health = %q, want %q", n.Health, test.want)
			}
		})
	}
}
