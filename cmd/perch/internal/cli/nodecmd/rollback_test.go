package nodecmd

import (
	"errors"
	"io"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/control"
)

// Ctrl-C ends a way back that has only begun. The revision that the node returns to is the confirmed one all the time.
func TestAnInterruptedRollbackIsNoSuccess(t *testing.T) {
	cmd := &cobra.Command{}
	cmd.SetOut(io.Discard)
	target := golden.OldRevision
	a := OperationResult{Response: api.Response{CommandResult: control.CommandResult{Target: &target}, Result: &api.Result{Outcome: "Interrupted", Digest: target.Digest, Error: "stopped in the middle"}}}
	coded, is := errors.AsType[*cli.ExitError](printRollback(&cli.Options{Output: "text"}, cmd, a))
	if !is || coded.Code != cli.ExitFailed {
		t.Errorf("%+v", coded)
	}
}
