// Package cli provides the flags, output formats, exit codes and usage errors that all perch commands share.
package cli

import "github.com/spf13/pflag"

// Options holds the flags that are common to all commands.
type Options struct {
	// ConfigPath is the path of the agent configuration.
	ConfigPath string
	// Output is the output format.
	Output string
	// Verbose enables debug logging.
	Verbose bool
	// LogFormat is the value of --log-format. It is empty if the flag is not set.
	LogFormat LogFormat
	// Daemon is true for the long-running agent, whose logs are usually collected instead of read on a terminal.
	Daemon bool

	// selection holds the flags of the running command if they can select a cluster, and is otherwise nil.
	selection *pflag.FlagSet
	// printedYAML is true once a YAML document has been printed. Further documents need a separator.
	printedYAML bool
}
