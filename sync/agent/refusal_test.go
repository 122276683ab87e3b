package agent

import (
	"errors"
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func TestWhyGitsCommitIsNotRunIsSaidInAWord(t *testing.T) {
	objection := guard.NewError([]guard.Objection{{Rule: guard.EtcdVersion, Of: "x", Reason: "y"}})
	for _, c := range []struct {
		name     string
		reason   string
		commit   string // that is refused
		outcome  lifecycle.Outcome
		err      error
		named    string // the commit that was had of Git
		unusable string // why that cannot be rendered
	}{
		{"nothing is wrong", "", "", lifecycle.Unchanged, nil, "c", ""},
		{"git does not answer", "", "", lifecycle.Failed, errors.New("connection refused"), "", ""},
		{"its signature", "unsigned", "bad", lifecycle.Refused, fmt.Errorf("x: %w", &gitsrc.Refusal{Reason: "unsigned", Commit: "bad"}), "", ""},
		{"its branch is gone", "no-ref", "", lifecycle.Failed, gitsrc.ErrNoRef, "", ""},
		{"its mirror is empty while it does not answer", "", "", lifecycle.Failed, errors.Join(errors.New("connection refused"), gitsrc.ErrNoRef), "", ""},
		{"its content", "content", "c", lifecycle.Failed, errors.New("line 3"), "c", "line 3"},
		{"a guard", "guard:EtcdVersion", "c", lifecycle.Refused, fmt.Errorf("x: %w", objection), "c", ""},
		{"a guard, while something was put right", "guard:EtcdVersion", "c", lifecycle.Confirmed, errors.Join(objection, nil), "c", ""},
		{"an image", "image", "c", lifecycle.Refused, fmt.Errorf("x: %w", &images.UnavailableError{Image: "i"}), "c", ""},
		{"an image that nobody can tell of", "image", "c", lifecycle.Refused, &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckImages}, Refusal: errors.New("the container runtime does not answer")}, "c", ""},
		{"a stand-in", "content", "c", lifecycle.Refused, &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckStandIn}, Refusal: errors.New("health.mode is none")}, "c", ""},
		{"a stand-in waits", "", "", lifecycle.Held, &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckStandIn}}, "c", ""},
		{"another node has rolled it back", "elsewhere", "c", lifecycle.Refused, errors.Join(&rule.RefusedError{Reason: "was rolled back on node cp-2"}, nil), "c", ""},
		{"it was rolled back", "taken-back", "c", lifecycle.Refused, errors.New("was blocked"), "c", ""},
		{"it is being rolled back", "", "", lifecycle.RolledBack, errors.New("was rolled back"), "c", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			last := state.LastSync{Commit: c.named, Newest: &state.NewestCommit{Commit: "c", UnusableReason: c.unusable}}
			got := refusalOfSync(Result{Outcome: c.outcome, Err: c.err}, last)
			if got == nil && c.reason == "" {
				return
			}
			want := state.Refusal{Reason: c.reason, Commit: c.commit}
			if errors.Is(c.err, objection) {
				want.Rule = "EtcdVersion"
			}
			if got == nil || *got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

func TestRefusalCause_OmitsTheCommitAndTheAdvice(t *testing.T) {
	objection := guard.Objection{Rule: guard.EtcdVersion, Of: "etcd", Reason: "it is a downgrade"}
	image := &images.UnavailableError{Image: "etcd:9", Reason: "not found"}
	for want, err := range map[string]error{
		"etcd.yaml:3: unknown field": &renderError{commit: "main", cause: errors.New("etcd.yaml:3: unknown field\nweb.yaml:1: invalid")},
		"it is not signed":           &gitsrc.Refusal{Commit: "0123456789ab", Text: "it is not signed"},
		objection.String():           &guard.Error{Objections: []guard.Objection{objection}},
		image.Error():                fmt.Errorf("revision 0a was not started: %w; push a fix", image),
	} {
		if got := describeRefusalCause(err); got != want {
			t.Errorf("the cause of %q is %q, want %q", err, got, want)
		}
	}
}
