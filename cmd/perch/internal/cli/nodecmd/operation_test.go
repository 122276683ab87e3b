package nodecmd

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

// A shell makes it of a variable that is not set. Without an argument these commands mean the whole node, or any revision.
func TestAnEmptyArgumentIsNoMissingOne(t *testing.T) {
	for name, c := range map[string]struct {
		new  func(*cli.Options) *cobra.Command
		args []string
		bad  bool
	}{
		"release":  {NewReleaseCommand, []string{"--pod", ""}, true},
		"hold":     {NewHoldCommand, []string{"--pod="}, true},
		"rollback": {NewRollbackCommand, []string{""}, true},
		"retry":    {NewRetryCommand, []string{""}, true},
		"no Pod":   {NewReleaseCommand, nil, false},
		"a Pod":    {NewReleaseCommand, []string{"--pod", "etcd"}, false},
		"a digest": {NewRollbackCommand, []string{"3f2a"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := c.new(&cli.Options{})
			if err := cmd.ParseFlags(c.args); err != nil {
				t.Fatal(err)
			}
			if err := cmd.ValidateArgs(cmd.Flags().Args()); (err != nil) != c.bad {
				t.Errorf("%v", err)
			}
		})
	}
}
