package fleet

import (
	"strings"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// This file holds the rules for nodes that run release 0.4.0 or an earlier one.

// runsOlderAgent reports whether the node runs release 0.1.0 or 0.2.0. After a downgrade, such an agent neither
// updates nor removes the versions on its Node. The downgrade becomes visible once the agent has seen a new commit.
func (m Member) runsOlderAgent() bool {
	return m.DesiredCommit != "" && !m.KnowsBarriers
}

// hasRefusalMessage reports whether the node's message refuses a commit. Releases 0.1.0 and 0.2.0 publish no list of refusals.
// Their message names a commit that they cannot use, and otherwise concerns the desired commit.
func (m Member) hasRefusalMessage(commit string) bool {
	isRefusing := m.Outcome == lifecycle.Refused && m.WaitingFor == lifecycle.WaitingForFix
	if !isRefusing || len(m.Refused) > 0 || m.Commit == commit {
		return false
	}
	if match := firstCommitPattern.FindStringSubmatch(m.Message); match != nil {
		return strings.HasPrefix(commit, match[1])
	}
	return m.DesiredCommit == commit && strings.HasPrefix(m.Message, "change refused")
}

// publishAsBlock repeats a regression that has brought the group to its limit as a block, if the node has none. Releases up to
// 0.4.0 obey only blocks.
func publishAsBlock(regression rule.Regression, labels, annotations map[string]string) {
	if regression.IsBlocking && labels[LabelBlocked] == "" {
		labels[LabelBlocked] = regression.Commit
		annotations[AnnotationBlocked] = toJSON(regression.Block)
	}
}
