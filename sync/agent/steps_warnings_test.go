package agent

import (
	"testing"

	"github.com/perch-gitops/perch/sync/route"
)

func TestPollResult_KeepsTheCauseOfANoticePrivate(t *testing.T) {
	var result PollResult
	result.step.Notices = []route.Notice{{Kind: route.Unverified, Summary: "the step is not run on its own", Cause: "an error"}}
	warning := result.Warnings()[0]
	if warning.Summary() != "the step is not run on its own" || warning.Message != "the step is not run on its own: an error" {
		t.Errorf("got the summary %q of the message %q, want the cause only in the message", warning.Summary(), warning.Message)
	}
}
