package fleetview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// These are the values of Verdict.State.
const (
	VerdictWell           = "Well"
	VerdictChanging       = "Changing"
	VerdictNeedsAttention = "NeedsAttention"
)

// Verdict tells at a glance whether the fleet needs a person.
type Verdict struct {
	State string `json:"state"`
	// Reason is the worst finding.
	Reason string `json:"reason"`
	// Command is the next command to run. It is empty if the fleet is well.
	Command string `json:"command,omitempty"`
	// Node is the node on which to run Command. It is empty if any machine with a kubeconfig or a clone will do.
	Node string `json:"node,omitempty"`
	// RemoteCommand, if not empty, does the same as Command without a login to Node.
	RemoteCommand string `json:"remoteCommand,omitempty"`
	// Remedy says what ends the block of a commit, since Command alone does not.
	Remedy string `json:"remedy,omitempty"`
}

// judge derives the verdict from the rest of a report. Each of its findings is the zero Verdict if it does not apply.
type judge struct {
	Report
	// nodes is in rollout order.
	nodes []Node
	// groups holds the groups of those nodes.
	groups []Group
}

func newJudge(r Report) judge {
	j := judge{Report: r, groups: r.Groups}
	for _, g := range r.Groups {
		j.nodes = append(j.nodes, g.Nodes...)
	}
	return j
}

// decideVerdict returns the first finding. The control plane comes before the workers, and a rollout hides nothing.
func (v *view) decideVerdict(r Report) Verdict {
	if r.Nodes == 0 {
		return Verdict{State: VerdictNeedsAttention, Reason: r.Summary, Command: "perch setup"}
	}
	all := newJudge(r)
	present := all.narrow(func(n Node) bool { return !n.isAbsentWorker() })
	change := present.findChange()
	return cmp.Or(
		v.findControlPlaneTrouble(all),
		all.findStuckWorker(),
		v.findAbsentWorkers(all),
		v.findTrouble(present),
		present.findStalledRollout(),
		v.findEndpointFailure(change),
		present.findDrift(),
		change,
		v.describeWellFleet(all),
	)
}

// avoidLogin offers `perch status NODE` for `perch status` on a node, unless that is known not to work.
func (v *view) avoidLogin(verdict Verdict) Verdict {
	isReadable := func(m fleet.Member) bool { return m.Name == verdict.Node && v.CanReadStatus(m) }
	if verdict.Command == "perch status" && slices.ContainsFunc(v.Members, isReadable) {
		verdict.RemoteCommand = "perch status " + verdict.Node
	}
	return verdict
}

// findTrouble reports faults first, then whatever keeps commits from arriving, and then the remaining warnings.
func (v *view) findTrouble(j judge) Verdict {
	isIdle := len(v.listHeldSlots()) == 0 // A change on one node may disturb the Pods of the others for a moment.
	return cmp.Or(
		j.findNodes("is degraded", "are degraded", func(n Node) bool { return n.Outcome == lifecycle.Degraded }),
		j.findUnreadyNodes(),
		j.findWarning(func(kind state.WarningKind) bool { return kind == state.WarningEndpoint }),
		j.findNodes("has an expired certificate", "have an expired certificate", j.hasExpiredCertificate),
		j.findNodes("has a failing Pod", "have a failing Pod", func(n Node) bool { return len(n.Failing) > 0 }),
		j.findWarning(func(kind state.WarningKind) bool { return kind == state.WarningEtcd }),
		j.findMissingLeader(),
		j.findNodes("has a Pod that is not ready", "have a Pod that is not ready", func(n Node) bool { return isIdle && n.hasUnhealthyPod() }),
		j.findStuckWorker(),
		j.findBlockedCommit(),
		j.findUnenrolledNodes(),
		j.findStoppedAgents(),
		j.findNodes("cannot fetch from Git", "cannot fetch from Git", j.keepsFailingToFetch),
		j.findNodes("cannot apply the latest commit", "cannot apply the latest commit", j.needsFix),
		j.findNodes("has held its rollout slot for too long", "have held their rollout slots for too long", j.hasOverdueSlot),
		j.findBrokenSettings(),
		j.findHeldNodes(),
		j.findPause(),
		newNodeFinding(v.Uncoordinated, "has no agent that takes part in rollouts", "have no agent that takes part in rollouts", "perch check"),
		j.findNodes("has not fetched any commit yet", "have not fetched any commit yet", func(n Node) bool { return n.Target == "" }),
		v.findSilentNodes(j),
		// An inconclusive rehearsal is over, and describeWellFleet names the change that has proceeded after it.
		j.findWarning(func(kind state.WarningKind) bool { return kind != state.WarningRehearsal }),
		j.findNodes("has an overdue backup", "have an overdue backup", j.hasOverdueBackup),
	)
}

// narrow returns a judge of some nodes and their warnings.
func (j judge) narrow(matches func(Node) bool) judge {
	j.nodes = filter(j.nodes, matches)
	j.groups = filter(j.groups, func(g Group) bool { return slices.ContainsFunc(g.Nodes, matches) })
	isKept := map[string]bool{}
	for _, n := range j.nodes {
		isKept[n.Name] = true
	}
	var warnings []Warning
	for _, w := range j.Warnings {
		if w.Nodes = filter(w.Nodes, func(name string) bool { return isKept[name] }); len(w.Nodes) > 0 {
			warnings = append(warnings, w)
		}
	}
	j.Warnings = warnings
	return j
}

func filter[T any](items []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !matches(item) })
}

func (j judge) hasNode(name string) bool {
	return slices.ContainsFunc(j.nodes, func(n Node) bool { return n.Name == name })
}

// keepsFailingToFetch leaves it to the node to tell an outage from a single failed poll.
func (j judge) keepsFailingToFetch(n Node) bool {
	return n.CannotFetch() && slices.ContainsFunc(j.Warnings, func(w Warning) bool { return w.Kind == state.WarningSource && slices.Contains(w.Nodes, n.Name) })
}

func (j judge) selectNames(matches func(Node) bool) (names []string) {
	for _, n := range j.nodes {
		if matches(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// findNodes reports the nodes with a condition that `perch status` explains.
func (j judge) findNodes(singular, plural string, matches func(Node) bool) Verdict {
	return newNodeFinding(j.selectNames(matches), singular, plural, "perch status")
}

func newNodeFinding(names []string, singular, plural, command string) Verdict {
	if len(names) == 0 {
		return Verdict{}
	}
	predicate := plural
	if len(names) == 1 {
		predicate = singular
	}
	return Verdict{State: VerdictNeedsAttention, Reason: formatNodes(names) + " " + predicate, Command: command, Node: names[0]}
}

func (j judge) findUnreadyNodes() Verdict {
	finding := j.findNodes("is not ready", "are not ready", func(n Node) bool { return !n.Ready && !n.isInMaintenance() })
	if finding.Node != "" {
		finding.Command = "kubectl describe node " + finding.Node
		finding.Node = ""
	}
	return finding
}

func (j judge) findStoppedAgents() Verdict {
	names := j.selectNames(func(n Node) bool { return n.IsAgentStopped && !n.isInMaintenance() })
	return newNodeFinding(names, "has a stopped agent", "have a stopped agent", "systemctl status perch")
}

// findHeldNodes does not suggest a release, because an operator may be repairing the node.
func (j judge) findHeldNodes() Verdict {
	return j.findNodes("is held by an operator", "are held by an operator", func(n Node) bool { return n.IsHeld && !n.isInMaintenance() })
}

// findDrift skips a node with a slot, whose change or maintenance may end the drift.
func (j judge) findDrift() Verdict {
	return j.findNodes("has drifted from Git", "have drifted from Git", func(n Node) bool { return n.HasDrift && n.Slot == nil })
}

// needsFix reports whether a node waits for something that no other node will bring about. One that has refused an earlier commit
// may only have yet to fetch the fix.
func (j judge) needsFix(n Node) bool {
	hasOnlyMissedPoll := n.CannotFetch() && n.WaitingFor == lifecycle.WaitingForFix && n.State != StateRefused
	isStuck := lifecycle.WaitReasons[n.WaitingFor].NeedsFix && !hasOnlyMissedPoll
	isAtBlockedCommit := slices.ContainsFunc(j.Blocked, func(c BlockedCommit) bool { return c.Commit == n.Target && c.Commit != j.Commit })
	return isStuck && n.Slot == nil && !isAtBlockedCommit
}

func (j judge) hasOverdueSlot(n Node) bool {
	return n.Slot != nil && (rule.Slot{Since: n.Slot.Since}).IsOverdue(j.Time)
}

func (j judge) findWarning(matches func(state.WarningKind) bool) Verdict {
	for _, w := range j.Warnings {
		if matches(w.Kind) {
			return Verdict{State: VerdictNeedsAttention, Reason: "on " + formatNodes(w.Nodes) + ", " + w.Message, Command: "perch status", Node: w.Nodes[0]}
		}
	}
	return Verdict{}
}

// isStoppedBy reports whether a block keeps nodes from the latest commit. That includes a step before a barrier, which other nodes
// may have passed.
func (r Report) isStoppedBy(c BlockedCommit) bool {
	isAtStep := func(n Node) bool { return n.Target == c.Commit && n.Newest == cmp.Or(r.Newest, r.Commit) }
	hasNodeAtStep := func(g Group) bool { return slices.ContainsFunc(g.Nodes, isAtStep) }
	return !c.Retried && (c.Commit == r.Commit || slices.ContainsFunc(r.Groups, hasNodeAtStep))
}

// findBlockedCommit points to the node, because only its status has the output of the failed program.
func (j judge) findBlockedCommit() Verdict {
	for _, c := range j.Blocked {
		if !j.isStoppedBy(c) {
			continue
		}
		failed := cmp.Or(c.FailedOnWorker, c.Commit)
		reason := fmt.Sprintf("%s %s on node %s", j.DescribeCommit(failed), c.Verb(), c.Node)
		if !newJudge(j.Report).hasNode(c.Node) {
			command, remedy := c.adviseWithoutNode()
			return Verdict{State: VerdictNeedsAttention, Reason: reason + ", which has left the fleet", Command: command, Remedy: remedy}
		}
		return Verdict{State: VerdictNeedsAttention, Reason: reason, Command: "perch status", Node: c.Node, Remedy: c.describeRemedy()}
	}
	return Verdict{}
}

func (j judge) findPause() Verdict {
	if j.Paused != nil {
		return Verdict{State: VerdictNeedsAttention, Reason: "rollouts were paused " + j.Paused.String(), Command: "perch fleet resume"}
	}
	for _, g := range j.groups {
		switch {
		case g.Paused != nil:
			return Verdict{State: VerdictNeedsAttention, Reason: "group " + g.Name + " was paused " + g.Paused.String(), Command: "perch fleet resume --group " + g.Name}
		case g.PausedInFleetFile && g.Running < len(g.Nodes):
			return Verdict{State: VerdictNeedsAttention, Reason: "the fleet file pauses group " + g.Name, Command: "git grep -n pause: -- '*perch.yaml'"}
		}
	}
	return Verdict{}
}

func (j judge) findChange() Verdict {
	if j.Done {
		return Verdict{}
	}
	finding := cmp.Or(
		j.findNodes("is in maintenance", "are in maintenance", Node.isInMaintenance),
		j.findNodes("is changing", "are changing", func(n Node) bool { return n.Slot != nil }),
		j.findNodes("has yet to apply the latest commit", "have yet to apply the latest commit", func(n Node) bool { return n.State != StateDone || n.Newest != "" }),
	)
	if finding.Reason == "" && len(j.nodes) < j.Nodes {
		return Verdict{} // Only workers that are not ready lack the commit.
	}
	if changing := filter(j.nodes, func(n Node) bool { return n.Slot != nil }); len(changing) == 1 && changing[0].Step != "" {
		finding.Reason = "node " + changing[0].Name + " is " + changing[0].Step
	}
	return Verdict{State: VerdictChanging, Reason: cmp.Or(finding.Reason, j.Summary), Command: "perch fleet status --watch"}
}

// findEndpointFailure covers the minutes before an agent warns about the endpoint. It yields to a change, because one of the
// load balancer may interrupt the endpoint for a moment.
func (v *view) findEndpointFailure(change Verdict) Verdict {
	failure := v.EndpointFailure
	if failure == nil || change.State == VerdictChanging {
		return Verdict{}
	}
	reason := fmt.Sprintf("on node %s, the control-plane endpoint %s does not answer", failure.Node, failure.URL)
	return Verdict{State: VerdictNeedsAttention, Reason: reason, Command: "perch check", Node: failure.Node}
}

// describeWellFleet names the nodes whose silence proves nothing.
func (v *view) describeWellFleet(j judge) Verdict {
	reason := "every node"
	if absent := j.findUnreadyNodes(); absent.Reason != "" {
		reason = absent.Reason + "; every other node"
	}
	if untested := v.selectMembers(func(m fleet.Member) bool { return m.LastConfirmedChange().IsUntested }); untested != nil {
		reason += " is ready and runs the latest fetched commit, but the last change on " + formatNodes(untested) +
			" proceeded without a finished rehearsal"
	} else {
		reason += " is ready, runs the latest fetched commit, and reports no problem"
	}
	if names := j.selectNames(Node.CannotFetch); len(names) > 0 {
		reason += "; the last fetch has failed on " + formatNodes(names)
	}
	for _, leader := range j.Leaders {
		if leader.RenewedAt.IsZero() {
			reason += "; the Lease " + leader.Name + " was not checked"
		}
	}
	if unwatched := v.selectMembers(func(m fleet.Member) bool { return !m.WatchesPods }); unwatched != nil {
		reason += "; no agent watches the Pods of " + formatNodes(unwatched)
	}
	if len(v.Unseen) > 0 {
		reason += "; this does not cover " + formatNames("host", v.Unseen)
	}
	return Verdict{State: VerdictWell, Reason: reason}
}

// selectMembers returns the sorted names of the matching members.
func (v *view) selectMembers(matches func(fleet.Member) bool) (names []string) {
	for _, m := range v.Members {
		if matches(m) {
			names = append(names, m.Name)
		}
	}
	slices.SortFunc(names, rule.CompareNames)
	return names
}

func (n Node) isInMaintenance() bool { return n.Slot != nil && n.Slot.Maintenance != nil }

func (n Node) hasUnhealthyPod() bool {
	return n.ControlPlane != nil && slices.ContainsFunc(n.ControlPlane.Pods, func(pod status.StaticPod) bool { return pod.Health == status.Unhealthy })
}
