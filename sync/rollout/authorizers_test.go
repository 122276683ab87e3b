package rollout_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// authorizerFlag makes an API server of a policyHost fail the reads of an ordinary user while the backend is refused.
const authorizerFlag = "--authorization-mode=Webhook"

func TestRollout_WaitsForAnAuthorizer(t *testing.T) {
	run := func(name string, test func(h *policyHost, next state.Revision, wait error)) {
		runWithBackendOf(t, authorizerFlag, name, test)
	}
	run("the commit is not blamed, and continues once the webhook listens", func(h *policyHost, next state.Revision, wait error) {
		objection, _ := errors.AsType[*rollout.PreflightError](wait)
		if !strings.Contains(objection.Reason, "an authorizer") || !strings.Contains(objection.Reason, "127.0.0.1:1323") {
			h.t.Errorf("wait = %+v, want one that names the authorizer's address", objection)
		}
		if stored := h.Store.State(); len(stored.Rejected)+len(stored.Deferred) > 0 {
			h.t.Errorf("the revision is blamed: %+v", stored)
		}
		h.denial.Store("")
		_ = h.apply(next, lifecycle.Held)
		h.wantRehearsals(0)
		time.Sleep(time.Until(objection.RetryAt))
		_ = h.apply(next, lifecycle.Confirmed)
	})
	run("a retry rehearses at once", func(h *policyHost, next state.Revision, _ error) {
		h.denial.Store("")
		if _, err := h.Retry(nil); err != nil {
			h.t.Fatal(err)
		}
		_ = h.apply(next, lifecycle.Confirmed)
	})
	run("only the printed override applies the commit", func(h *policyHost, next state.Revision, wait error) {
		next.Overrides = []nodeselect.Override{guard.RehearsalCheck.OverrideFor(next.ContentID, rehearsal.CheckNewPods)}
		_ = h.apply(next, lifecycle.Held)
		next.Overrides = parsePrintedOverride(h.t, wait)
		_ = h.apply(next, lifecycle.Confirmed)
	})
	run("an inconclusive attempt does not end the wait", func(h *policyHost, next state.Revision, _ error) {
		h.Rehearser.(*rehearsal.Rehearser).MaxPods = 1
		time.Sleep(time.Hour)
		_ = h.apply(next, lifecycle.Held)
	})
	run("another commit does not wait, even without a verdict", func(h *policyHost, _ state.Revision, _ error) {
		h.Rehearser.(*rehearsal.Rehearser).MaxPods = 1
		h.HasConfirmingPeer = true
		_ = h.apply(h.newRevision("c3", "--v=3", ""), lifecycle.Confirmed)
	})
	run("an operator's rollback to the revision does not wait", func(h *policyHost, next state.Revision, _ error) {
		next.Source = state.SourceOperator
		_ = h.apply(next, lifecycle.Confirmed)
	})
}
