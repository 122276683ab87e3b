package notify

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestFormatSlackText_NamesBothCommandsForTheOutput(t *testing.T) {
	got := formatSlackText("", "cp-1", Event{Kind: RolledBack, Message: "it crashed" + lifecycle.OutputHint})
	if !strings.Contains(got, "perch status cp-1") || !strings.Contains(got, "ssh -t cp-1 sudo perch status") {
		t.Errorf("text = %q", got)
	}
}
