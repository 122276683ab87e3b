package fleetview

import (
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// maxUnscheduledCopyAge is how long a copy counts on a node without a backup schedule, where another tool may start the
// backups.
const maxUnscheduledCopyAge = 48 * time.Hour

// Production says what a fleet lacks before it is ready for production. It never affects the verdict.
type Production struct {
	// Summary names the gaps in one line.
	Summary string `json:"summary"`
	// Next is the step that closes the first gap.
	Next string `json:"next"`
	Gaps []Gap  `json:"gaps"`
}

// Gap is a requirement that some nodes do not meet.
type Gap struct {
	// Name is "agent", "backups", "monitoring" or "signatures".
	Name  string   `json:"name"`
	Nodes []string `json:"nodes"`
}

// requirement is an item of the production checklist in docs/install.md.
type requirement struct {
	name  string
	label string
	// members lists the nodes to which the requirement applies.
	members []fleet.Member
	isMet   func(fleet.Member) bool
	advise  func(lacking []fleet.Member) string
}

// checkProduction returns nil if nothing is left to do.
func checkProduction(f fleet.Fleet) *Production {
	var production Production
	var labels []string
	for _, r := range listRequirements(f) {
		lacking := slices.DeleteFunc(slices.Clone(r.members), r.isMet)
		if len(lacking) == 0 {
			continue
		}
		if len(lacking) < len(r.members) {
			r.label += " (" + formatMembers(lacking) + ")"
		}
		if production.Next == "" {
			production.Next = r.advise(lacking)
		}
		labels = append(labels, r.label)
		production.Gaps = append(production.Gaps, Gap{Name: r.name, Nodes: listNames(lacking)})
	}
	if len(labels) == 0 {
		return nil
	}
	production.Summary = "still needs " + english.WordSeries(labels, "and")
	return &production
}

// listRequirements returns the requirements in the order in which to meet them.
func listRequirements(f fleet.Fleet) []requirement {
	hasSetup := func(m fleet.Member) bool { return m.Overview.Setup != nil }
	known := filter(f.Members, hasSetup)
	monitored := known
	if slices.ContainsFunc(f.Members, func(m fleet.Member) bool { return !m.IsWorker() }) {
		monitored = filter(known, func(m fleet.Member) bool { return !m.IsWorker() })
	}
	return []requirement{{
		name:    "agent",
		label:   "a newer perch",
		members: f.Members,
		isMet:   hasSetup,
		advise: func(lacking []fleet.Member) string {
			return "upgrade perch on " + formatMembers(lacking) + ", so that this line can check the settings there"
		},
	}, {
		name:    "backups",
		label:   "off-node backups",
		members: filter(known, func(m fleet.Member) bool { return !m.IsWorker() && m.Overview.Setup.CanBackUp }),
		isMet:   func(m fleet.Member) bool { return hasOffNodeBackups(m, f.Time) },
		advise:  adviseOnBackups,
	}, {
		name:    "monitoring",
		label:   "monitoring",
		members: monitored,
		isMet:   func(m fleet.Member) bool { return m.Overview.Setup.IsMonitored && runsAsService(m) },
		advise:  adviseOnMonitoring,
	}, {
		name:    "signatures",
		label:   "signed commits",
		members: known,
		isMet:   func(m fleet.Member) bool { return m.Overview.Setup.RequiresSignatures },
		advise: func(lacking []fleet.Member) string {
			return "push a signed commit, and run `perch setup --allowed-signers FILE` on " + formatMembers(lacking)
		},
	}}
}

const checklistReference = ` (see "Production checklist" in the manual)`

// hasOffNodeBackups requires a copy that has left the node, because a destination may reject every copy or be on the
// node's own disk. A scheduled copy that fails later is a warning of the node.
func hasOffNodeBackups(m fleet.Member, now time.Time) bool {
	setup := m.Overview.Setup
	if !setup.HasBackupDestination || m.Backups == nil || m.Backups.Copy.IsZero() {
		return false
	}
	return (setup.HasBackupSchedule && runsAsService(m)) || now.Sub(m.Backups.Copy) < maxUnscheduledCopyAge
}

// runsAsService is false for `perch once`, which serves no metrics, sends no notifications and follows no backup schedule.
func runsAsService(m fleet.Member) bool { return m.Overview.PollGapSeconds > 0 }

func adviseOnMonitoring(lacking []fleet.Member) string {
	if configured := filter(lacking, func(m fleet.Member) bool { return m.Overview.Setup.IsMonitored }); len(configured) > 0 {
		return "run `systemctl enable --now perch` on " + formatMembers(configured) + ", because `perch once` does no monitoring"
	}
	return "add metrics or notifications to `agents` in the fleet file" + checklistReference
}

func adviseOnBackups(lacking []fleet.Member) string {
	const addDestination = "add a backup destination to `agents` in the fleet file" + checklistReference
	withoutDestination := filter(lacking, func(m fleet.Member) bool { return !m.Overview.Setup.HasBackupDestination })
	withoutKey := filter(withoutDestination, func(m fleet.Member) bool { return len(m.Recipients()) == 0 })
	withoutSchedule := filter(lacking, func(m fleet.Member) bool { return !m.Overview.Setup.HasBackupSchedule })
	switch {
	case len(withoutKey) > 0:
		return "run `perch setup` on " + formatMembers(withoutKey) + " to create a key for credentials, and " + addDestination
	case len(withoutDestination) > 0:
		return addDestination
	case len(withoutSchedule) > 0:
		return "set backup.schedule in the agent configuration of " + formatMembers(withoutSchedule)
	default:
		return "wait for the first copy, or run `perch etcd backup` on " + formatMembers(lacking)
	}
}

func listNames(members []fleet.Member) []string {
	return slices.SortedFunc(slices.Values(lists.Map(members, func(m fleet.Member) string { return m.Name })), rule.CompareNames)
}

func formatMembers(members []fleet.Member) string {
	return lists.JoinFirst(listNames(members), maxListedNodes)
}
