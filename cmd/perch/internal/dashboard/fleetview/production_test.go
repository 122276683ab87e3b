package fleetview

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/state"
)

// newProductionFleet returns cp-1, cp-2 and the worker w-1, which meet every requirement.
func newProductionFleet() fleet.Fleet {
	f := fleet.Fleet{Time: time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC)}
	for _, name := range []string{"cp-1", "cp-2", "w-1"} {
		var m fleet.Member
		m.Name = name
		m.Overview.PollGapSeconds = 30
		m.Overview.Setup = &fleet.Setup{RequiresSignatures: true, CanBackUp: true}
		if m.IsControlPlane = name != "w-1"; m.IsControlPlane {
			m.Overview.Setup = &fleet.Setup{Recipients: []string{"age1"}, RequiresSignatures: true, IsMonitored: true,
				CanBackUp: true, HasBackupSchedule: true, HasBackupDestination: true}
			m.Backups = &fleet.Backups{BackupTimes: state.BackupTimes{Copy: f.Time.Add(-time.Hour)}}
		}
		f.Members = append(f.Members, m)
	}
	return f
}

func TestReport_SaysWhatProductionLacks(t *testing.T) {
	const second, worker = 1, 2
	for name, c := range map[string]struct {
		change        func(members []fleet.Member)
		summary, next string
	}{
		"a worker needs neither backups nor monitoring": {change: func([]fleet.Member) {}},
		"a new cluster": {
			change: func(members []fleet.Member) {
				for i := range members {
					members[i].Overview.Setup = &fleet.Setup{Recipients: []string{"age1"}, CanBackUp: true, HasBackupSchedule: true}
					members[i].Backups = nil
				}
			},
			summary: "still needs off-node backups, monitoring and signed commits", next: "add a backup destination to `agents`",
		},
		"a destination was removed after a copy": {
			change:  func(members []fleet.Member) { members[second].Overview.Setup.HasBackupDestination = false },
			summary: "still needs off-node backups (cp-2)", next: "add a backup destination",
		},
		"a node has no key for the credentials": {
			change: func(members []fleet.Member) {
				members[second].Overview.Setup.HasBackupDestination = false
				members[second].Overview.Setup.Recipients = nil
			},
			summary: "still needs off-node backups (cp-2)", next: "run `perch setup` on cp-2 ",
		},
		"no copy has left a node": {
			change:  func(members []fleet.Member) { members[second].Backups.Copy = time.Time{} },
			summary: "still needs off-node backups (cp-2)", next: "wait for the first copy",
		},
		"another tool starts the backups": {
			change: func(members []fleet.Member) { members[second].Overview.Setup.HasBackupSchedule = false },
		},
		"nothing starts the backups": {
			change: func(members []fleet.Member) {
				members[second].Overview.Setup.HasBackupSchedule = false
				members[second].Backups.Copy = members[second].Backups.Copy.Add(-maxUnscheduledCopyAge)
			},
			summary: "still needs off-node backups (cp-2)", next: "set backup.schedule in the agent configuration of cp-2",
		},
		"perch once does no monitoring": {
			change:  func(members []fleet.Member) { members[second].Overview.PollGapSeconds = 0 },
			summary: "still needs monitoring (cp-2)", next: "run `systemctl enable --now perch` on cp-2",
		},
		"perch once follows no schedule": {
			change: func(members []fleet.Member) {
				members[second].Overview.PollGapSeconds = 0
				members[second].Backups.Copy = members[second].Backups.Copy.Add(-maxUnscheduledCopyAge)
			},
			summary: "still needs off-node backups (cp-2) and monitoring (cp-2)", next: "run `perch etcd backup` on cp-2",
		},
		"a node leaves etcd to another tool": {
			change: func(members []fleet.Member) {
				members[second].Overview.Setup.CanBackUp = false
				members[second].Backups = nil
			},
		},
		"an etcd host counts like a control-plane node": {
			change:  func(members []fleet.Member) { members[worker].IsEtcdHost = true },
			summary: "still needs off-node backups (w-1) and monitoring (w-1)", next: "run `perch setup` on w-1 ",
		},
		"a fleet of workers needs monitoring": {
			change: func(members []fleet.Member) {
				members[0].IsControlPlane = false
				members[second].IsControlPlane = false
			},
			summary: "still needs monitoring (w-1)", next: "add metrics or notifications",
		},
		"a worker accepts unsigned commits": {
			change:  func(members []fleet.Member) { members[worker].Overview.Setup.RequiresSignatures = false },
			summary: "still needs signed commits (w-1)", next: "`perch setup --allowed-signers FILE` on w-1",
		},
		"an agent publishes no setup": {
			change:  func(members []fleet.Member) { members[second].Overview.Setup = nil },
			summary: "still needs a newer perch (cp-2)", next: "upgrade perch on cp-2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newProductionFleet()
			c.change(f.Members)
			got := NewReport(f).Production
			if (got == nil) != (c.summary == "") || got != nil && (got.Summary != c.summary || !strings.Contains(got.Next, c.next)) {
				t.Errorf("got %+v, want the summary %q and the step %q", got, c.summary, c.next)
			}
		})
	}
}
