package join

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/sync/state"
)

var errAgentRunning = errors.New("the agent is running, and would start Pods before the join; run `systemctl disable --now perch` first")

// ResetAgent keeps the agent from starting until perch setup, and sets the state of an earlier life aside, to whose revision it
// would return. It describes what it has done, and changes nothing while an agent or a restore is running.
func ResetAgent(ctx context.Context, configPath string) (actions []string, err error) {
	c, _ := config.Check(configPath, nil) // A file that is not set up yet still names the state directory.
	if c.State.Dir == "" {
		return nil, nil // No agent starts without the file.
	}
	unit, _ := systemd.Find(ctx, configPath) // Without a unit, nothing starts the agent.
	if unit != nil && unit.IsActive {
		return nil, errAgentRunning
	}
	former, err := setStateAside(c.State.Dir)
	if err != nil {
		return nil, err
	}
	if former != "" {
		actions = append(actions, "Moved the agent's earlier state to "+former+".")
	}
	if unit != nil && unit.IsEnabled {
		return append(actions, "Disabled perch.service until `perch setup`."), unit.Disable(ctx)
	}
	return actions, nil
}

func setStateAside(dir string) (string, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	unlock, err := state.LockRestore(dir)
	if err != nil {
		return "", err
	}
	defer unlock() //nolint:errcheck // The lock ends with the process.
	store, err := state.Open(dir)
	if errors.Is(err, state.ErrLocked) {
		return "", errAgentRunning
	}
	if err != nil {
		return "", fmt.Errorf("%w; this node needs no earlier state, so move that file away", err)
	}
	former, err := store.ResetForJoin()
	return former, errors.Join(err, store.Close())
}
