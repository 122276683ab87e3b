// Package systemd inspects and controls perch's systemd units.
package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/internal/sanitize"
)

const unitName = "perch.service"

// ErrOtherConfig indicates that an agent configuration is not the one that the unit uses.
var ErrOtherConfig = errors.New(unitName + " does not use this agent configuration")

// Unit is the state of the unit at the time of Find.
type Unit struct {
	// IsActive is true if the agent is running, or if systemd keeps trying to start it.
	IsActive bool
	// IsEnabled is true if the unit starts at boot.
	IsEnabled bool
	// hidesHome is true if the unit cannot access home directories and has its own temporary directories.
	hidesHome bool
	// mainPID is "0" unless the agent is running.
	mainPID string
	// environment is the setting Environment=.
	environment string
}

// configFlagPattern matches the --config flag in the ExecStart property.
var configFlagPattern = regexp.MustCompile(` --config[= ](\S+)`)

// Find returns the unit that runs the agent with the configuration at configPath. It returns ErrOtherConfig for a
// custom path that the unit does not use, so that an experiment cannot start or stop the node's real agent.
func Find(ctx context.Context, configPath string) (*Unit, error) {
	output, err := runSystemctl(ctx, "show", unitName,
		"--property=LoadState,ActiveState,UnitFileState,ExecStart,ProtectHome,MainPID,Environment")
	properties := parseProperties(output)
	unitConfig := config.DefaultPath
	if match := configFlagPattern.FindStringSubmatch(properties["ExecStart"]); match != nil {
		unitConfig = match[1]
	}
	switch {
	case resolvePath(unitConfig) != resolvePath(configPath):
		return nil, ErrOtherConfig
	case err != nil:
		return nil, err
	case properties["LoadState"] != "loaded":
		return nil, fmt.Errorf("%s is not available (%s)", unitName, properties["LoadState"])
	}
	return &Unit{
		IsActive:    slices.Contains([]string{"active", "activating", "reloading"}, properties["ActiveState"]),
		IsEnabled:   properties["UnitFileState"] == "enabled",
		hidesHome:   properties["ProtectHome"] == "yes",
		mainPID:     properties["MainPID"],
		environment: properties["Environment"],
	}, nil
}

// ReadEnvironment returns the variables of the service that uses the configuration at configPath. While it runs, they come
// from its process, because the unit shows neither the content of EnvironmentFile= nor whether an edit has taken effect.
// Otherwise they come from Environment=, which systemctl shows as quoted words.
func ReadEnvironment(ctx context.Context, configPath string) (variables map[string]string, isRunning bool) {
	unit, err := Find(ctx, configPath)
	if err != nil {
		return nil, false
	}
	data, err := os.ReadFile("/proc/" + unit.mainPID + "/environ")
	if err != nil {
		return parseProperties(strings.Join(config.SplitWords(unit.environment), "\n")), false
	}
	return parseProperties(strings.ReplaceAll(string(data), "\x00", "\n")), true
}

// ReadProxies returns the proxy settings among the variables of ReadEnvironment.
func ReadProxies(ctx context.Context, configPath string) httpproxy.Config {
	variables, _ := ReadEnvironment(ctx, configPath)
	get := func(name string) string { return cmp.Or(variables[name], variables[strings.ToLower(name)]) }
	return httpproxy.Config{HTTPProxy: get("HTTP_PROXY"), HTTPSProxy: get("HTTPS_PROXY"), NoProxy: get("NO_PROXY")}
}

// resolvePath returns the canonical form of a path, as far as it exists.
func resolvePath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// CanRead reports whether an absolute path is visible to the service. See ProtectHome= and PrivateTmp= in
// systemd.exec(5).
func (u *Unit) CanRead(path string) bool {
	isHidden := paths.FindHiddenDir(path) != "" || paths.FindHiddenDir(resolvePath(path)) != ""
	return !u.hidesHome || !isHidden
}

// Enable starts the unit, now and at boot. It returns once the agent is ready.
func (u *Unit) Enable(ctx context.Context) error {
	_, err := runSystemctl(ctx, "enable", unitName, "--now")
	return err
}

// Disable keeps the unit from starting at boot. It does not stop it.
func (u *Unit) Disable(ctx context.Context) error {
	_, err := runSystemctl(ctx, "disable", unitName)
	return err
}

// Restart restarts the agent, which restarts no Pod. Unlike a reload, it returns only once the agent uses the current
// configuration.
func (u *Unit) Restart(ctx context.Context) error {
	_, err := runSystemctl(ctx, "restart", unitName)
	return err
}

// Reload signals the agent to reread its configuration.
func (u *Unit) Reload(ctx context.Context) error {
	_, err := runSystemctl(ctx, "reload", unitName)
	return err
}

func parseProperties(output string) map[string]string {
	properties := map[string]string{}
	for line := range strings.Lines(output) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
	}
	return properties
}

func runSystemctl(ctx context.Context, verb, unit string, flags ...string) (string, error) {
	args := append([]string{verb, unit}, flags...)
	output, err := exec.CommandContext(ctx, "systemctl", args...).Output() //nolint:gosec // The arguments are constants.
	if exitErr, ok := errors.AsType[*exec.ExitError](err); ok && len(exitErr.Stderr) > 0 {
		err = errors.New(sanitize.OneLine(string(exitErr.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("systemctl %s %s: %w", verb, unit, err)
	}
	return string(output), nil
}
