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
func Advise(o *state.EtcdObservation) (advice []lifecycle.Advice) {
	if o == nil {
		return nil
	}
	switch others := strings.Join(o.Foreign, " and "); {
	case o.IsOutdated:
		advice = append(advice, lifecycle.Advice{
			Problem: "etcd was restored on " + others + " without this node, whose member is still in the old cluster",
			Fix:     "stop this node's control plane now, because old members can form a second cluster, and rejoin it as docs/nodes.md describes",
		})
	case len(o.Foreign) > 0:
		advice = append(advice, lifecycle.Advice{
			Problem: "the etcd on " + others + " belongs to another cluster than this node's member",
			Fix:     "stop the control plane there now, because it serves other data, and rejoin it as docs/nodes.md describes",
		})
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
	for _, a := range AdviseOnUsage(o.EtcdUsage) {
		if o.IsExternal {
			a.Fix = ReferToEtcdHost(a.Fix)
		}
		advice = append(advice, a)
	}
	return advice
}

// ReferToEtcdHost adapts a fix for a node whose etcd is external.
func ReferToEtcdHost(fix string) string {
	return "on an etcd host, " + fix + "; if perch does not run there, see docs/external-etcd.md"
}

// AdviseOnUsage returns the problems of a member's database.
func AdviseOnUsage(usage state.EtcdUsage) (advice []lifecycle.Advice) {
	const spaceFix = "run `perch etcd defrag`, and if most of the database is in use, delete objects or raise --quota-backend-bytes"
	for _, alarm := range usage.Alarms {
		if alarm == etcd.AlarmNoSpace {
			advice = append(advice, lifecycle.Advice{Problem: "etcd has the alarm NOSPACE, and rejects all writes", Fix: spaceFix})
		} else {
			advice = append(advice, lifecycle.Advice{Problem: "etcd has the alarm " + alarm, Fix: "run `perch etcd status` to find the damaged member, because the alarm may name a healthy one"})
		}
	}
	if usage.QuotaBytes > 0 && usage.SizeBytes >= usage.QuotaBytes/100*quotaWarningPercent {
		advice = append(advice, lifecycle.Advice{Problem: fmt.Sprintf("etcd's database has reached %d%% of its quota", quotaWarningPercent), Fix: spaceFix})
	}
	return advice
}
