package monitor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// quotaWarningPercent leaves an operator time to act before etcd rejects writes.
const quotaWarningPercent = 80

// lostMemberDelay keeps a restart or a quick reboot from causing a warning. The status names the member at once.
const lostMemberDelay = 3 * time.Minute

// Advise returns the problems in an observation, which may be nil.
func Advise(o *state.EtcdObservation) []lifecycle.Advice {
	return slices.Concat(AdviseOnFailures(o), AdviseOnRisks(o))
}

// AdviseOnFailures returns the problems that make etcd unhealthy, with causes before their effects.
func AdviseOnFailures(o *state.EtcdObservation) (advice []lifecycle.Advice) {
	if o == nil {
		return nil
	}
	switch others := strings.Join(o.Foreign, " and "); {
	case o.IsOutdated:
		advice = append(advice, lifecycle.Advice{
			Problem: "etcd was restored on " + others + " without this node, whose member is still in the old cluster",
			Fix:     "stop this node's control plane now, because old members can form a second cluster, and rejoin it as docs/nodes.md describes",
		})
	case len(o.Foreign) > 0 && o.IsExternal:
		advice = append(advice, lifecycle.Advice{
			Problem: "the etcd at " + others + " belongs to another cluster than the API server's other endpoints",
			Fix:     "stop the members with the wrong data now, and replace them as docs/external-etcd.md describes",
		})
	case len(o.Foreign) > 0:
		advice = append(advice, lifecycle.Advice{
			Problem: "the etcd on " + others + " belongs to another cluster than this node's member",
			Fix:     "stop the control plane there now, because it serves other data, and rejoin it as docs/nodes.md describes",
		})
	}
	if o.Loss != "" {
		advice = append(advice, lifecycle.Advice{
			Problem: "etcd has lost its data",
			Detail:  o.Loss,
			Fix: "bring back its disk, rejoin the member, or restore a backup, as docs/disaster.md describes; " +
				"if you have reset or restored etcd on purpose, run `perch retry` on this node",
		})
	}
	if o.LacksQuorum {
		advice = append(advice, AdviseOnQuorum(o.IsExternal))
	}
	return append(advice, adaptFixes(o, adviseOnAlarms(o.Alarms))...)
}

// AdviseOnQuorum returns the advice for a lost quorum.
func AdviseOnQuorum(isExternal bool) lifecycle.Advice {
	const fix = "start or reconnect the members that `perch etcd status` shows as down; if they are gone for good, see docs/disaster.md"
	if isExternal {
		return lifecycle.Advice{Problem: "the external etcd has no quorum, or this node cannot reach it", Fix: fix}
	}
	return lifecycle.Advice{Problem: "etcd has no quorum, or this node's member cannot reach it", Fix: fix}
}

// AdviseOnRisks returns the problems with which etcd still works.
func AdviseOnRisks(o *state.EtcdObservation) (advice []lifecycle.Advice) {
	if o == nil {
		return nil
	}
	page := "docs/nodes.md"
	if o.IsExternal {
		page = "docs/external-etcd.md"
	}
	for _, name := range slices.Sorted(maps.Keys(o.Lost)) {
		if time.Since(o.Lost[name]) >= lostMemberDelay {
			advice = append(advice, lifecycle.Advice{
				Problem: "the etcd member " + name + " does not respond",
				Fix:     "restart no other member, and repair that node, or replace it as " + page + " describes",
			})
		}
	}
	return append(advice, adaptFixes(o, adviseOnSize(o.EtcdUsage))...)
}

// adaptFixes refers to an etcd host if the fixes need a member, and this node has none.
func adaptFixes(o *state.EtcdObservation, advice []lifecycle.Advice) []lifecycle.Advice {
	if o.IsExternal {
		for i := range advice {
			advice[i].Fix = ReferToEtcdHost(advice[i].Fix)
		}
	}
	return advice
}

// ReferToEtcdHost adapts a fix for a node whose etcd is external.
func ReferToEtcdHost(fix string) string {
	return "on an etcd host, " + fix + "; if perch does not run there, see docs/external-etcd.md"
}

// AdviseOnUsage returns the problems of a member's database.
func AdviseOnUsage(usage state.EtcdUsage) []lifecycle.Advice {
	return slices.Concat(adviseOnAlarms(usage.Alarms), adviseOnSize(usage))
}

const spaceFix = "run `perch etcd defrag`, and if most of the database is in use, delete objects or raise --quota-backend-bytes"

func adviseOnAlarms(alarms []string) (advice []lifecycle.Advice) {
	for _, alarm := range alarms {
		if alarm == etcd.AlarmNoSpace {
			advice = append(advice, lifecycle.Advice{Problem: "etcd has the alarm NOSPACE, and rejects all writes", Fix: spaceFix})
		} else {
			advice = append(advice, lifecycle.Advice{Problem: "etcd has the alarm " + alarm, Fix: "run `perch etcd status` to find the damaged member, because the alarm may name a healthy one"})
		}
	}
	return advice
}

func adviseOnSize(usage state.EtcdUsage) (advice []lifecycle.Advice) {
	if usage.QuotaBytes > 0 && usage.SizeBytes >= usage.QuotaBytes/100*quotaWarningPercent {
		advice = append(advice, lifecycle.Advice{Problem: fmt.Sprintf("etcd's database has reached %d%% of its quota", quotaWarningPercent), Fix: spaceFix})
	}
	return advice
}
