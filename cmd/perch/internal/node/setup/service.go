package setup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	// firstSyncTimeout limits the wait for a sync that changes nothing. It exceeds the default timeout of a fetch.
	firstSyncTimeout = 3 * time.Minute
	// socketTimeout limits the wait for the socket of an agent that has just started.
	socketTimeout       = 30 * time.Second
	socketRetryInterval = 200 * time.Millisecond

	manualReloadAdvice = "the agent does not run under systemd; send it SIGHUP to apply the new settings"
)

// startAgent makes the agent run with the configuration that was just written, now and after a reboot.
func (r *runner) startAgent(ctx context.Context) error {
	hasNewSettings := r.hasNewSettings()
	isService := r.unit != nil && r.unit.IsActive
	switch {
	case r.isAgentRunning && !isService && hasNewSettings:
		r.report.Notes = append(r.report.Notes, manualReloadAdvice)
		r.finish(Configured, "The agent is running, but has yet to load the new settings.")
		return nil
	case r.isAgentRunning && !isService:
		r.finish(Running, "The agent is running.")
		return nil
	case errors.Is(r.unitErr, systemd.ErrOtherConfig):
		r.finish(Configured, fmt.Sprintf("The agent is not started, because %v. Start it with `perch run --config %s`.", r.unitErr, shell.Quote(r.ConfigPath)))
		return nil
	case r.unitErr != nil:
		r.finish(Failed, fmt.Sprintf("The agent is not started: %v. Install the perch package, or start `perch run` with your own service manager.", r.unitErr))
		return nil //nolint:nilerr // The report contains the error.
	}

	if isService && hasNewSettings {
		if err := r.perform(targetService, "restart perch.service", func() error { return r.unit.Restart(ctx) }); err != nil {
			return err
		}
	}
	if !isService || !r.unit.IsEnabled && !r.NoStart {
		if err := r.perform(targetService, "enable and start perch.service", func() error { return r.unit.Enable(ctx) }); err != nil {
			return err
		}
	}
	changes, isKnown := r.node.PendingChanges()
	switch {
	case isService && !hasNewSettings:
		r.finish(Running, "The agent is running.")
	case r.DryRun:
		r.finish(Running, "The agent would be started.")
	case len(changes) > 0 || !isKnown:
		r.finish(Running, "The agent is running, and applies the repository to this node. Follow its progress with `perch status --watch`.")
	default:
		r.verifyFirstSync(ctx)
	}
	return nil
}

// grantAccess adds a capability to the service where it needs one. Changing the owner instead would last only until the
// installer's next run.
func (r *runner) grantAccess(ctx context.Context) error {
	if len(r.node.ForeignDirs) == 0 {
		return nil
	}
	change := fmt.Sprintf("add CAP_DAC_OVERRIDE in %s, so that the agent can write to %s despite the owner", systemd.AccessDropIn, strings.Join(r.node.ForeignDirs, " and "))
	return r.perform(targetService, change, func() error { return r.unit.GrantAccess(ctx) })
}

// verifyFirstSync waits for a sync of the service. The service may fail where the checks passed, because it has neither
// the operator's environment, such as a proxy or an SSH agent, nor access to all files.
func (r *runner) verifyFirstSync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstSyncTimeout)
	defer cancel()
	socket := r.node.Config.Socket
	for deadline := time.Now().Add(socketTimeout); !isListening(ctx, socket) && time.Now().Before(deadline); {
		if !wait.Sleep(ctx, socketRetryInterval) {
			break
		}
	}
	result, err := api.NewClient(socket).Sync(ctx, true)
	switch {
	case err != nil:
		r.finish(Failed, fmt.Sprintf("The service is started, but its first sync did not finish: %v. Check `journalctl -u perch`.", err))
	case result.Outcome == lifecycle.Unchanged || result.Outcome == lifecycle.Confirmed:
		r.finish(Running, "The agent is running. No Pod was restarted.")
	case result.Outcome == lifecycle.Held:
		r.finish(Running, "The agent is running, and is waiting: "+result.Error)
	default:
		r.finish(Failed, fmt.Sprintf("The service is started, but the outcome of its first sync is %s: %s\n"+
			"The service does not inherit this shell's environment, and cannot read home directories. Use `systemctl edit perch` to change that.", result.Outcome, result.Error))
	}
}

// disableService keeps a stopped agent from starting at the next boot.
func (r *runner) disableService(ctx context.Context) error {
	if r.unit == nil || !r.unit.IsEnabled {
		return nil
	}
	return r.perform(targetService, "disable perch.service, so that a reboot does not start it", func() error { return r.unit.Disable(ctx) })
}

func (r *runner) finish(outcome Outcome, summary string) {
	r.report.Outcome = outcome
	r.report.Summary = summary
}

// isListening reports whether an agent has the socket open, even if it does not respond.
func isListening(ctx context.Context, socket string) bool {
	err := api.NewClient(socket).Get(ctx, "status", new(status.Node))
	return !errors.Is(err, api.ErrNoAgent)
}
