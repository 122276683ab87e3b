package commitstatus

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestNewStatus_NamesTheCommandForTheOutput(t *testing.T) {
	got := NewStatus(fleet.Verdict{Failure: &fleet.Failure{Node: "cp-1", Reason: "it crashed" + lifecycle.OutputHint}})
	if !strings.Contains(got.Description, "perch status cp-1") {
		t.Errorf("description = %q", got.Description)
	}
}
