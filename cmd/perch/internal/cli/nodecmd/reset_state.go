package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
)

// stateLockTimeout covers an agent that systemd keeps restarting, and that holds the lock for a moment each time.
const stateLockTimeout = 3 * time.Second

// NewResetStateCommand returns the reset-state command.
func NewResetStateCommand(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "reset-state",
		Short: "Adopt a cloned or renamed node afresh",
		Long: `Move aside the revisions and the history that perch has stored under another node
name. The agent does not start while it has those, because their manifests belong
to the other node. Afterward, it adopts the manifests on this node as on a new one.

The command changes no manifest and no mounted file, and keeps backups and holds.

Exit codes:
  0  success
  4  the state belongs to this node, and nothing was changed`,
		Example: "  perch reset-state",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.LoadConfig()
			if err != nil {
				return err
			}
			stored, err := state.Read(c.State.Dir)
			if err != nil {
				return cli.WrapFailure(err)
			}
			if stored.CheckNode(c.Node.Name) == nil {
				return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("nothing was changed: %s has no state of another node than %s", c.State.Dir, c.Node.Name))
			}
			former, err := resetState(cmd.Context(), c.State.Dir)
			if err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "Moved the state of node %s to %s.\nRun `perch setup` to adopt this node as %s.\n",
					sanitize.Text(stored.Node, maxNodeNameBytes), former, c.Node.Name)
			}
			return cli.WrapFailure(err)
		},
	}
}

// maxNodeNameBytes is the limit of Kubernetes for a DNS subdomain.
const maxNodeNameBytes = 253

func resetState(ctx context.Context, dir string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stateLockTimeout)
	defer cancel()
	store, err := state.Open(dir)
	for errors.Is(err, state.ErrLocked) {
		if !wait.Sleep(ctx, stateLockTimeout/30) {
			return "", errors.New("nothing was changed: an agent is still running under the old name; run `systemctl stop perch` first")
		}
		store, err = state.Open(dir)
	}
	if err != nil {
		return "", err
	}
	former, err := store.Reset()
	return former, errors.Join(err, store.Close())
}
