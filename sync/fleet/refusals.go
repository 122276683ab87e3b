package fleet

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationRefused holds a []Refusal, newest first.
const AnnotationRefused = "perch/refused"

const (
	maxRefusals = 5
	// maxDetailsBytes leaves room for the objections of several guards, with their overrides.
	maxDetailsBytes = 3000
	// reasonRewind is gitsrc.ReasonRewind.
	reasonRewind = "rewind"
)

// Refusal is a commit that a node has refused without trying it, for example because it is unsigned, does not render,
// or violates a guard. Unlike a rule.Block, it does not stop other nodes. It stays published after the node has moved
// on, so that a later commit does not make the refused one look successful.
type Refusal struct {
	Commit string `json:"commit"`
	// Code is the Reason of the state.Refusal.
	Code   string    `json:"code"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`
	// Rule is the Rule of the state.Refusal.
	Rule string `json:"rule,omitempty"`
	// Details is the whole error with its remedy, in several lines. It is set only while the node refuses the commit.
	Details string `json:"details,omitempty"`
}

// trackRefusals updates the stored refusals and returns the value of AnnotationRefused.
func (c *Cluster) trackRefusals(node status.Node, block *rule.Block) string {
	next := updateRefusals(c.record.Refused, node, block, time.Now())
	if !slices.Equal(next, c.record.Refused) {
		c.record.Refused = next
		if err := c.record.save(); err != nil {
			c.config.Log.WithError(err).Debug("failed to save the list of refused commits; it will be lost if the agent restarts")
		}
	}
	if len(next) == 0 {
		return ""
	}
	return toJSON(next)
}

// updateRefusals adds the node's current refusal to the previous ones, and removes those that no longer apply.
func updateRefusals(previous []Refusal, node status.Node, block *rule.Block, now time.Time) []Refusal {
	current := currentRefusal(node, block, now)
	next := slices.Clone(previous)
	isCurrent := func(r Refusal) bool {
		return current != nil && r.Commit == current.Commit && r.Code == current.Code && r.Rule == current.Rule
	}
	// A recorded refusal keeps its text, because an error that varies between polls must not cause a write each time.
	if current != nil && !slices.ContainsFunc(next, isCurrent) {
		next = slices.DeleteFunc(next, func(r Refusal) bool { return r.Commit == current.Commit })
		next = slices.Insert(next, 0, *current)
	}
	next = slices.DeleteFunc(next, func(r Refusal) bool {
		// A branch that was reset says nothing about the commit to which it pointed.
		isObsolete := r.Code == reasonRewind || now.Sub(r.Time) > maxRollbackAge
		return hasAccepted(node, r.Commit) || (isObsolete && !isCurrent(r))
	})
	for i, r := range next {
		next[i].Details = ""
		if isCurrent(r) {
			next[i].Details = cmp.Or(r.Details, sanitize.TruncateMiddle(node.LastSync.Error, maxDetailsBytes))
		}
	}
	return next[:min(len(next), maxRefusals)]
}

// currentRefusal returns the refusal of the last sync, or nil. It omits commits that this node or another one has
// blocked, because the block is published.
func currentRefusal(node status.Node, block *rule.Block, now time.Time) *Refusal {
	last := node.LastSync
	if last == nil || last.Refusal == nil || last.Refusal.Commit == "" {
		return nil
	}
	isBlockedHere := block != nil && block.Commit == last.Refusal.Commit
	if isBlockedHere || last.Refusal.Reason == state.ReasonBlockedElsewhere {
		return nil
	}
	return &Refusal{
		Commit: last.Refusal.Commit, Code: last.Refusal.Reason, Rule: last.Refusal.Rule, Reason: last.RefusalCause,
		Time: state.Timestamp(now),
	}
}

// hasAccepted reports whether the node runs a commit, is applying it, or is only waiting to apply it.
func hasAccepted(node status.Node, commit string) bool {
	last := node.LastSync
	isWaiting := node.Wait != nil && commitOrEmpty(node.Desired) == commit
	isApplying := node.InProgress != nil && node.InProgress.To.Commit == commit
	wasApplied := last != nil && last.Commit == commit && last.Outcome == lifecycle.RolledBack && last.Refusal == nil
	return commitOrEmpty(node.Confirmed) == commit || isWaiting || isApplying || wasApplied
}

func parseRefusals(annotation string) []Refusal {
	var refusals []Refusal
	if json.Unmarshal([]byte(annotation), &refusals) != nil {
		return nil
	}
	return refusals
}
