package route

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
)

// NoticeKind is the reason why a route does not keep the order that a barrier asks for.
type NoticeKind int

// These are the kinds of notices.
const (
	// Canceled means that a later commit cancels or reverts the barrier.
	Canceled NoticeKind = iota
	// Squashed means that one commit holds several barriers.
	Squashed
	// Diverged means that the step lacks a commit that comes earlier on the route.
	Diverged
	// Unverified means that the step does not satisfy the rules for signatures or for the minimum commit.
	Unverified
)

// Notice reports that a step is merged with the commits after its barrier.
type Notice struct {
	Kind NoticeKind
	Step Step
	// Cancellation is the commit that cancels the barrier, if the kind is Canceled.
	Cancellation string
	// Summary says which commits are merged.
	Summary string
	// Cause says why, unless the summary does. It may quote an error.
	Cause string
}

// Message returns the summary with the cause.
func (n Notice) Message() string {
	if n.Cause == "" {
		return n.Summary
	}
	return n.Summary + ": " + n.Cause
}

func (p *planner) addNotice(kind NoticeKind, step Step, summary, cause string) {
	p.route.Notices = append(p.route.Notices, Notice{Kind: kind, Step: step, Cancellation: p.cancellations[step.Barrier], Summary: summary, Cause: cause})
}

// addSkipNotice reports a step that is left out. Once the step is finished, no order remains to be kept.
func (p *planner) addSkipNotice(kind NoticeKind, step Step, cause string) {
	if !p.isFinished(step) {
		p.addNotice(kind, step, fmt.Sprintf("the step %s is not run on its own, but together with the barrier %s", p.describe(step.Commit), p.describe(step.Barrier)), cause)
	}
}

// describe returns the abbreviated hash of a commit with its subject.
func (h *history) describe(commit string) string {
	if subject := h.Commits[commit].Subject; subject != "" {
		return fmt.Sprintf("%.12s (%s)", commit, subject)
	}
	return fmt.Sprintf("%.12s", commit)
}

// BlockedError reports that the head cannot be reached, because a step does not render or a hop is refused.
type BlockedError struct {
	// From and To are the ends of the refused hop. From is empty if To does not render.
	From, To string
	// Barriers lists the barriers whose steps are To and From.
	Barriers []string
	Err      error

	// untrusted becomes Route.Untrusted.
	untrusted string
}

func (e *BlockedError) Error() string {
	cause := fmt.Sprintf("barriers require a change from %.12s to %.12s, which is refused", e.From, e.To)
	if e.From == "" {
		cause = fmt.Sprintf("the step %.12s before a barrier does not render", e.To)
	}
	return fmt.Sprintf("%s: %v\nno step was taken; %s", cause, e.Err, AdviseCancellation(e.Barriers...))
}

func (e *BlockedError) Unwrap() error { return e.Err }

// Summary returns a short form of the message that starts with the remedy, for places that truncate it.
func (e *BlockedError) Summary() string {
	return fmt.Sprintf("a step needs Cancel-Barrier: %.12s: %v", e.Barriers[0], e.Err)
}

// AdviseCancellation returns the advice for a step that cannot be run, given the barriers that may be at fault.
func AdviseCancellation(barriers ...string) string {
	trailers := lists.Map(barriers, formatCancelTrailer)
	return "to skip the step before a barrier, push a commit with the trailer " + strings.Join(trailers, " or ")
}

func formatCancelTrailer(barrier string) string {
	return fmt.Sprintf(`"Cancel-Barrier: %.12s"`, barrier)
}

// TrustAdvice tells users how a node can take a step that was trusted when it was pushed.
const TrustAdvice = "if you trust the step, accept it on this node until it has caught up: " +
	"add the former signer's key again, or relax source.verify or source.minimumCommit, and run `systemctl restart perch`"

// MayHaveMissedSteps reports whether a new node has manifests that it cannot place in a history which has steps, or may have
// some before the start of the graph.
func (r Route) MayHaveMissedSteps() bool {
	p := r.planner
	if p == nil {
		return false
	}
	isUnplaced := p.Running == "" && p.RunningContent != "" && p.position == ""
	graph := p.Input.Graph
	return isUnplaced && (len(p.steps) > 0 || len(graph.Commits[graph.Root].Parents) > 0)
}

// IsCatchingUp reports whether the other nodes have finished the first step, which the guards do not let this node skip.
func (r Route) IsCatchingUp() bool {
	if len(r.Steps) == 0 {
		return false
	}
	step := r.Steps[0]
	step.Commit = r.planner.name(step.Commit)
	return r.planner.isFinished(step)
}
