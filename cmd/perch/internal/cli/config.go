package cli

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// LoadConfig loads the agent configuration. An invalid configuration is a usage error.
func (o *Options) LoadConfig() (config.AgentConfiguration, error) {
	c, err := config.Load(o.ConfigPath)
	return c, WithExitCode(ExitUsage, err)
}

// LoadPartialConfig loads the agent configuration for commands that need only the socket and the state directory.
// Errors in other settings are printed as a warning: the agent keeps running with its last valid configuration, and
// an operator should not have to fix a file in order to stop a change during an incident.
func (o *Options) LoadPartialConfig(cmd *cobra.Command) (config.AgentConfiguration, error) {
	c, err := config.Load(o.ConfigPath)
	if err == nil {
		return c, nil
	}
	if errors.Is(err, os.ErrNotExist) {
		return c, WithExitCode(ExitUsage, err)
	}
	if !hasValidAgentPaths(err) && !canConnect(c.Socket) {
		return c, WithExitCode(ExitUsage, err)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "perch: %v\nperch: continuing anyway; a running agent keeps its last valid configuration\n", err) //nolint:errcheck // A failed write to stderr cannot be reported.
	return c, nil
}

// hasValidAgentPaths reports whether the socket and state settings are unaffected by the configuration error.
func hasValidAgentPaths(err error) bool {
	problems, ok := errors.AsType[strictyaml.Problems](err)
	return ok && !slices.ContainsFunc(problems, canAffectAgentPaths)
}

// canAffectAgentPaths reports whether a problem concerns the whole file, the socket or state settings, or a top-level
// field that could be a misspelling of either.
func canAffectAgentPaths(p strictyaml.Problem) bool {
	if p.Field == "" || strings.HasPrefix(p.Field, "state") || strings.HasPrefix(p.Field, "socket") {
		return true
	}
	if strings.Contains(p.Field, ".") {
		return false
	}
	return p.IsUnknownField && slices.Contains([]string{"", "socket", "state"}, p.Suggestion)
}

// canConnect reports whether an agent is listening on the socket. A permission error counts as success, because the
// command reports that error itself.
func canConnect(socket string) bool {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return errors.Is(err, os.ErrPermission)
	}
	conn.Close() //nolint:errcheck // Nothing was written.
	return true
}
