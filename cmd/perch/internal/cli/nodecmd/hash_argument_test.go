package nodecmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

func TestHashArgument_ExplainsTheNameOfANode(t *testing.T) {
	for _, cmd := range []*cobra.Command{NewRollbackCommand(&cli.Options{}), NewRetryCommand(&cli.Options{})} {
		if err := cmd.RunE(cmd, []string{"cp-2"}); err == nil || !strings.Contains(err.Error(), "takes no node, so run it on the node itself") {
			t.Errorf("%s cp-2: got %v", cmd.Name(), err)
		}
		if err := checkHashArgument(cmd, []string{"3f2a9c1"}, ""); err != nil {
			t.Errorf("%s 3f2a9c1: got %v", cmd.Name(), err)
		}
	}
}
