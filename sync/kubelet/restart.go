package kubelet

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

const (
	restartTimeout = time.Minute
	// restartWaitDelay limits the wait for the command's output, which a kubelet that it has started may keep open.
	restartWaitDelay = 5 * time.Second
)

// Restart runs the command from the agent configuration that restarts the kubelet. If the command fails, the error includes
// its output.
func Restart(ctx context.Context, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, args[0], args[1:]...) //nolint:gosec // The node's administrator has configured the command.
	command.WaitDelay = restartWaitDelay
	if out, err := command.CombinedOutput(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
