package fleetcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/sync/fleet"
)

// This file covers the agent settings in the fleet file.

// listAwaitedSettings returns the nodes that have the commit's manifests, but have yet to apply its settings.
func listAwaitedSettings(f fleet.Fleet, verdict fleet.Verdict) (waiting []WaitingNode) {
	running := map[string]string{}
	isStopped := map[string]bool{}
	for _, m := range f.Members {
		running[m.Name] = m.Commit
		isStopped[m.Name] = m.IsAgentStopped
	}
	for _, o := range f.Outsiders {
		running[o.Name] = o.Commit
	}
	for _, s := range verdict.ListAwaitedSettings() {
		reason := s.DescribeProblem()
		if isStopped[s.Node] {
			reason += "; its agent is stopped"
		}
		waiting = append(waiting, WaitingNode{Node: s.Node, Running: running[s.Node], Reason: reason})
	}
	return waiting
}

// formatSettingsFailure returns the result of a commit whose settings do not work.
func (r *WaitResult) formatSettingsFailure() []string {
	advice := "run `perch status` on that node for details"
	if r.canReadStatus {
		advice = "run `perch status " + r.Failure.Node + "` for details"
	}
	return []string{
		fmt.Sprintf("the agent settings of %s do not work on node %s: %s", r.describeCommit(), r.Failure.Node, r.Failure.Reason),
		"this stops no rollout of Pods; push a fix, or wait again after you have removed a cause outside Git",
		advice,
	}
}

// formatSettingsNotes names the settings that do not hold up the commit, although some nodes do not use them.
func (r *WaitResult) formatSettingsNotes() []string {
	var problems []string
	nodes := map[string][]string{}
	for _, s := range r.Settings {
		if problem := s.DescribeProblem(); problem != "" && !s.IsAwaited {
			if !slices.Contains(problems, problem) {
				problems = append(problems, problem)
			}
			nodes[problem] = append(nodes[problem], s.Node)
		}
	}
	var lines []string
	for _, problem := range problems[:min(len(problems), maxWaitingNodes)] {
		lines = append(lines, "not caused by this commit: on "+listNodes(nodes[problem])+", "+problem)
	}
	return append(lines, describeOverrides(r.Settings)...)
}

// describeOverrides returns a line for each of the first few sets of settings that nodes take from their own files.
func describeOverrides(settings []fleet.NodeSettings) (lines []string) {
	var sets []string
	nodes := map[string][]string{}
	for _, s := range settings {
		if set := strings.Join(s.Overridden, ", "); set != "" {
			if !slices.Contains(sets, set) {
				sets = append(sets, set)
			}
			nodes[set] = append(nodes[set], s.Node)
		}
	}
	for _, set := range sets[:min(len(sets), maxWaitingNodes)] {
		lines = append(lines, "on "+listNodes(nodes[set])+", the node's own configuration overrides "+set)
	}
	return lines
}

// listSettings returns the settings of all nodes in a report.
func listSettings(r fleetview.Report) (settings []fleet.NodeSettings) {
	for _, g := range r.Groups {
		for _, n := range g.Nodes {
			if n.Settings != nil {
				settings = append(settings, fleet.NodeSettings{Node: n.Name, SettingsStatus: *n.Settings})
			}
		}
	}
	return settings
}
