package fleetview

import (
	"slices"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/state"
)

// findAwaitedSettings returns, by node, the agent settings for which `perch fleet wait` would wait with a commit.
func findAwaitedSettings(f fleet.Fleet, commit string) map[string]fleet.NodeSettings {
	isUnapplied := func(m fleet.Member) bool { return m.Settings != nil && m.Settings.State != state.SettingsApplied }
	if !slices.ContainsFunc(f.Members, isUnapplied) {
		return nil
	}
	awaited := map[string]fleet.NodeSettings{}
	for _, s := range fleet.JudgeCommit(f, commit, func(string) bool { return false }).ListAwaitedSettings() {
		awaited[s.Node] = s
	}
	return awaited
}

// findBrokenSettings reports the first problem of the agent settings, whichever commit has brought them.
func (j judge) findBrokenSettings() Verdict {
	describe := func(n Node) string {
		if n.Settings == nil {
			return ""
		}
		if s := (fleet.NodeSettings{SettingsStatus: *n.Settings}); s.IsBroken() {
			return s.DescribeProblem()
		}
		return ""
	}
	for _, node := range j.nodes {
		if problem := describe(node); problem != "" {
			names := j.selectNames(func(n Node) bool { return describe(n) == problem })
			return Verdict{State: VerdictNeedsAttention, Reason: "on " + formatNodes(names) + ", " + problem, Command: "perch status", Node: node.Name}
		}
	}
	return Verdict{}
}
