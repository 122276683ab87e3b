package fleet

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

// LocalFailures lists the commits that have failed on a node. The node's status forgets them once a later commit runs.
type LocalFailures struct {
	Refused    []Refusal         `json:"refused,omitempty"`
	RolledBack []rule.Rollback   `json:"rolledBack,omitempty"`
	Settings   []SettingsFailure `json:"settings,omitempty"`
}

// NewLocalMember returns this node as JudgeCommit would see it in a cluster, for when there is none or it is
// unreachable. The caller passes the returned failures to the next call.
func NewLocalMember(node status.Node, previous LocalFailures, now time.Time) (Member, LocalFailures) {
	block := newestBlock(node)
	running := commitOrEmpty(node.Confirmed)
	rollbacks := slices.DeleteFunc(slices.Clone(previous.RolledBack), func(r rule.Rollback) bool {
		return r.Commit == running || (block != nil && r.Commit == block.Commit)
	})
	if block != nil {
		rollbacks = slices.Insert(rollbacks, 0, rule.Rollback{Block: truncateReason(*block)})
	}
	failures := LocalFailures{
		Refused:    updateRefusals(previous.Refused, node, block, now),
		RolledBack: rollbacks[:min(len(rollbacks), maxRollbacks)],
		Settings:   updateSettingsFailures(previous.Settings, node.Settings, now),
	}
	m := Member{Refused: failures.Refused, Node: rule.Node{
		Name:          node.Name,
		Ready:         true,
		Commit:        running,
		DesiredCommit: commitOrEmpty(node.Desired),
		WaitingFor:    waitReason(node),
		RolledBack:    failures.RolledBack,
		Regression:    newRegression(node, true),
	}}
	if node.IsBehindBarrier() {
		m.Newest = node.Newest.Commit
		for _, step := range node.Newest.Steps {
			m.Steps = append(m.Steps, sanitize.ShortHash(step))
		}
	}
	if block != nil && !block.Replaced {
		m.Blocked = block
	}
	if node.State == lifecycle.PhaseDegraded || node.State == lifecycle.PhaseRollingBack {
		m.Outcome = lifecycle.Outcome(node.State)
	}
	m.Overview.HasDrift = hasDrift(node)
	m.Settings = sanitizeSettings(node.Settings)
	m.SettingsFailures = failures.Settings
	return m, failures
}
