package route

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
)

// listSkips returns the notices for the unfinished steps that the change to a commit leaves out. A cancellation counts as
// consent even if it is void, so that the advice of a SkipError works whatever the other nodes have done.
func (p *planner) listSkips(next string) (skips []Notice) {
	for _, notice := range p.route.Notices {
		if notice.Cancellation == "" && p.contains(next, notice.Step.Barrier) {
			skips = append(skips, notice)
		}
	}
	return skips
}

// SkipError reports that a change cannot be undone, and would leave out steps that a barrier asks for.
type SkipError struct {
	Skips []Notice
	// Irreversible describes a part of the change that a revert does not undo.
	Irreversible string
	// canRepeat is true if the node would take the steps of new barriers, which needs a place in the history.
	canRepeat bool
}

// NewSkipError returns the refusal of the route's next change, which must have Skips.
func (r Route) NewSkipError(irreversible string) *SkipError {
	return &SkipError{Skips: r.Skips, Irreversible: irreversible, canRepeat: r.planner.position != ""}
}

func (e *SkipError) Error() string {
	lines := []string{"the change would skip a step, and cannot be undone: " + e.Irreversible}
	for _, skip := range e.Skips {
		lines = append(lines, skip.Message())
	}
	if slices.ContainsFunc(e.Skips, func(skip Notice) bool { return skip.Kind == Unverified }) {
		lines = append(lines, TrustAdvice)
	}
	advice := "to accept this, push a commit with " + e.formatTrailers()
	if e.canRepeat {
		advice = RepeatAdvice + "; " + advice
	}
	return strings.Join(append(lines, "nothing was changed on this node; "+advice), "\n")
}

// Summary returns a short form of the message that starts with the remedy, for places that truncate it.
func (e *SkipError) Summary() string {
	return "a change that cannot be undone skips a step, and needs " + e.formatTrailers()
}

func (e *SkipError) formatTrailers() string {
	trailers := lists.Map(e.Skips, func(skip Notice) string { return formatCancelTrailer(skip.Step.Barrier) })
	if len(trailers) == 1 {
		return "the trailer " + trailers[0]
	}
	return "the trailers " + strings.Join(trailers, " and ")
}

// RepeatAdvice tells users how to keep the order of the steps without rewriting the history.
const RepeatAdvice = "to keep the order, revert the barriers, and commit each change again as a barrier of its own"
