package fleetview

import (
	"fmt"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

var schedulerLease = status.Lease{Component: "kube-scheduler", Namespace: "kube-system", Name: "kube-scheduler"}

type fleetEdit = func(*fleet.Fleet)

func combine(edits ...fleetEdit) fleetEdit {
	return func(f *fleet.Fleet) {
		for _, edit := range edits {
			edit(f)
		}
	}
}

func giveSlotToControlPlane(f *fleet.Fleet) {
	f.Slots = []rule.Slot{{Name: "default-0", Group: "default", Holder: "cp-1", Since: f.Time.Add(-time.Minute)}}
}

// leaveBehind lets all nodes but w-3 run a commit that they fetched some time ago. If w-3 waits, it has fetched the commit too.
func leaveBehind(age time.Duration, waitingFor string) fleetEdit {
	return func(f *fleet.Fleet) {
		for i := range f.Members {
			f.Members[i].Overview.Polling = fleet.Polling{Follows: "main", PollGapSeconds: 3600, TargetSince: f.Time.Add(-age)}
		}
		last := &f.Members[3]
		last.Commit = "c0"
		if last.WaitingFor = waitingFor; waitingFor == "" {
			last.DesiredCommit = "c0"
		}
	}
}

func TestVerdict_OnLeaders(t *testing.T) {
	elect := func(isStale bool, candidates int) fleetEdit {
		return func(f *fleet.Fleet) {
			f.Leaders = []fleet.Leader{{Lease: schedulerLease, RenewedAt: f.Time.Add(-time.Hour), IsStale: isStale}}
			for i := range candidates {
				f.Members[i].Overview.ControlPlane = &status.ControlPlane{Leases: []status.Lease{schedulerLease}}
			}
		}
	}
	abandon := func(f *fleet.Fleet) {
		f.Leaders = []fleet.Leader{{Lease: schedulerLease, RenewedAt: f.Time.Add(-time.Hour), IsStale: true, IsAbandoned: true}}
		f.Members[0].Overview.ControlPlane = &status.ControlPlane{}
	}
	checkVerdicts(t, map[string]verdictCase{
		"abandoned":                 {abandon, "^NeedsAttention: no node runs a kube-scheduler.*delete the Lease kube-system/kube-scheduler.*git log"},
		"abandoned, but changing":   {combine(abandon, giveSlotToControlPlane), "^Changing"},
		"renewed":                   {elect(false, 1), "^Well.*no problem: @$"},
		"stale":                     {elect(true, 1), "^NeedsAttention: no kube-scheduler has renewed.*perch status@cp-1$"},
		"the only node is changing": {combine(elect(true, 1), giveSlotToControlPlane), "^Changing"},
		"one of two is changing":    {combine(elect(true, 2), giveSlotToControlPlane), "^NeedsAttention"},
		"forbidden":                 {func(f *fleet.Fleet) { f.Leaders = []fleet.Leader{{Lease: schedulerLease}} }, "^Well.*kube-scheduler was not checked"},
	})
}

func TestVerdict_OnPublishedTimes(t *testing.T) {
	publish := func(backup, certificate time.Duration) fleetEdit {
		return func(f *fleet.Fleet) {
			f.Members[0].Overview.ControlPlane = &status.ControlPlane{BackupDue: f.Time.Add(backup), Certificate: &status.CertificateExpiry{NotAfter: f.Time.Add(certificate)}}
		}
	}
	late := leaveBehind(2*time.Hour, "")
	checkVerdicts(t, map[string]verdictCase{
		"a late backup":            {publish(-time.Hour, time.Hour), "^Well"},
		"an overdue backup":        {publish(-3*time.Hour, time.Hour), "^NeedsAttention.*overdue backup"},
		"an expired certificate":   {publish(0, -time.Second), "^NeedsAttention.*expired certificate"},
		"a poll is to come":        {leaveBehind(time.Hour, ""), "^Changing"},
		"a poll was missed":        {late, "^NeedsAttention: node w-3 has not fetched"},
		"another branch":           {combine(late, func(f *fleet.Fleet) { f.Members[3].Overview.Follows = "stable" }), "^Changing"},
		"no schedule":              {combine(late, func(f *fleet.Fleet) { f.Members[3].Overview.PollGapSeconds = 0 }), "^Changing"},
		"a long wait for a window": {leaveBehind(48*time.Hour, lifecycle.CheckWindow), "^Changing"},
		"a short wait for etcd":    {leaveBehind(time.Minute, lifecycle.CheckEtcd), "^Changing"},
		"a long wait for etcd":     {leaveBehind(time.Hour, lifecycle.CheckEtcd), "^NeedsAttention: node w-3 keeps waiting"},
		"a long wait for others":   {leaveBehind(time.Hour, lifecycle.CheckSkew), "^NeedsAttention: node w-3 keeps waiting"},
		"a long rollout":           {combine(leaveBehind(time.Hour, lifecycle.CheckSlot), giveSlotToControlPlane), "^Changing"},
		"a long soak": {combine(leaveBehind(time.Hour, lifecycle.CheckSlot), func(f *fleet.Fleet) {
			f.Members[0].Group, f.Members[0].Place.Soak, f.Members[0].RunningSince = "canary", "2h", f.Time.Add(-time.Hour)
		}), "^Changing"},
	})
}

func TestReport_ShowsOnlyTheStepOfTheCurrentSlot(t *testing.T) {
	for age, want := range map[time.Duration]string{0: "soaking [{etcd  Healthy} {web v2 Healthy}]", time.Hour: " [{etcd  Unknown} {web v1 Unknown}]"} {
		f := newMixedFleet()
		giveSlotToControlPlane(&f)
		f.Members[0].Overview.ControlPlane = &status.ControlPlane{Pods: []status.StaticPod{{Name: "etcd", Health: status.Healthy}, {Name: "web", Version: "v1"}}}
		activity := status.Activity{Step: "soaking", Pods: []status.StaticPod{{Name: "web", Version: "v2", Health: status.Healthy}}}
		f.Members[0].Progress = &fleet.Progress{Activity: activity, Time: f.Time.Add(-age)}
		n := NewReport(f).Groups[0].Nodes[0]
		if got := fmt.Sprintf("%s %v", n.Step, n.ControlPlane.Pods); got != want {
			t.Errorf("a step from %s ago gives %q, want %q", age, got, want)
		}
	}
}

func TestVerdict_TellsTheFirstNodeFromALateOne(t *testing.T) {
	// diverge gives w-3 another commit than the other nodes have had for a day. No history shows the order of the two.
	diverge := func(running, desired time.Duration) fleetEdit {
		return combine(leaveBehind(24*time.Hour, ""), func(f *fleet.Fleet) {
			f.Members[3].RunningSince = f.Time.Add(-running)
			f.Members[3].Overview.TargetSince = f.Time.Add(-desired)
		})
	}
	first, alone := diverge(time.Minute, time.Minute), diverge(2*time.Hour, 2*time.Hour)
	addBranch := func(f *fleet.Fleet) { f.Members[0].Overview.Follows = "stable" }
	addBarrier := func(f *fleet.Fleet) {
		for i := range 3 {
			f.Members[i].Newest = "c0"
		}
	}
	checkVerdicts(t, map[string]verdictCase{
		"the first node":                     {first, "^Changing"},
		"the first node of its branch":       {combine(first, addBranch), "^Changing"},
		"all others are late":                {alone, "^NeedsAttention.*cp-1 has not fetched"},
		"all others of its branch are late":  {combine(alone, addBranch), "^NeedsAttention.*w-1.*have not fetched"},
		"a late node has restarted":          {diverge(48*time.Hour, time.Minute), "^NeedsAttention: node w-3 has not fetched"},
		"a new worker is ahead of a step":    {combine(alone, addBarrier), "^Changing"},
		"it was there before the step began": {combine(diverge(48*time.Hour, 48*time.Hour), addBarrier), "^Changing"},
	})
	for name, test := range map[string]verdictCase{
		"the target is the commit that arrived last": {first, "c0"},
		"but not across branches":                    {combine(first, addBranch), "c1"},
		"nor during a step":                          {combine(first, addBarrier), "c1"},
		"nor after a restart without Git": {combine(first, func(f *fleet.Fleet) {
			f.Members[3].Commit = "older"
			f.Members[3].Overview.FetchFailingSince = f.Time
		}), "c1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newMixedFleet()
			test.edit(&f)
			if got := NewReport(f).Commit; got != test.want {
				t.Errorf("the target is %s, want %s", got, test.want)
			}
		})
	}
}
