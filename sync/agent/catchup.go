package agent

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/route"
)

// catchUpError replaces the message of a refusal by a node that cannot follow old steps. The usual advice would do harm: a
// revert changes the nodes that are up to date, and an override skips a version.
type catchUpError struct {
	cause, advice string
	refusal       error
}

func (e *catchUpError) Error() string {
	return e.cause + "\nnothing was changed on this node; " + e.advice
}

func (e *catchUpError) Unwrap() error { return e.refusal }

// explainRefusal returns a *catchUpError if the node's trouble with old steps accounts for an error, and otherwise nil.
func (s step) explainRefusal(err error) error {
	if recipients, ok := errors.AsType[*sops.RecipientError](err); ok && len(s.Steps) > 0 {
		cause := fmt.Sprintf("this node cannot decrypt a Secret in the step %.12s, which needs an old key: a file %v", s.Steps[0].Commit, recipients)
		advice := "no later commit can change a step, so add the key of one of those recipients to secrets.identities until this node has caught up, " +
			"and run `systemctl restart perch`"
		if !s.IsCatchingUp() {
			advice += "\nif the recipients were a mistake, correct them with `sops updatekeys`; " + route.AdviseCancellation(s.Steps[0].Barrier)
		}
		return &catchUpError{cause: cause, advice: advice, refusal: err}
	}
	refusal, ok := errors.AsType[*guard.Error](err)
	if !ok {
		return nil
	}
	objections := &hopError{*refusal}
	needsSteps := slices.ContainsFunc(refusal.Objections, func(o guard.Objection) bool { return o.Rule.NeedsSteps })
	switch {
	case s.Untrusted != "":
		return &catchUpError{cause: fmt.Sprintf("%s\nwithout it, the change is refused: %v", s.Untrusted, objections), advice: route.TrustAdvice, refusal: err}
	case needsSteps && s.MayHaveMissedSteps():
		cause := fmt.Sprintf("%v\nthis node has no state, and found no commit with its manifests, so it cannot tell which steps it has missed; "+
			"it searches only commits with any required signature, up to a limit of 1,000 commits, or 200 that change this cluster", objections)
		advice := "if it is behind, set source.commit, instead of source.ref, tag or semver, to the commit that its manifests are from, " +
			"run `systemctl restart perch` and `perch sync --wait`, and then undo the setting and restart again; otherwise, see `perch plan`"
		return &catchUpError{cause: cause, advice: advice, refusal: err}
	}
	return nil
}
