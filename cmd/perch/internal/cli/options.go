// Package cli has what all commands of perch share: their flags, output formats, exit codes and usage errors.
package cli

import (
	"io"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
)

// Options are the flags that every command has.
type Options struct {
	Config  string
	Output  string
	Verbose bool
	printed bool // a YAML document; another one has to begin with ---
}

// Load reads the configuration. An invalid one is a usage error.
func (o *Options) Load() (config.AgentConfiguration, error) {
	c, err := config.Load(o.Config)
	return c, Exit(ExitUsage, err)
}

// Logger writes text to a terminal and JSON to anything else.
func (o *Options) Logger(out io.Writer) *logrus.Logger {
	log := logrus.New()
	log.SetOutput(out)
	log.SetFormatter(&logrus.JSONFormatter{DisableHTMLEscape: true}) // an override that is copied from a log needs its >
	if terminal.IsTerminal(out) {
		log.SetFormatter(&logrus.TextFormatter{FullTimestamp: true})
	}
	if o.Verbose {
		log.SetLevel(logrus.DebugLevel)
	}
	return log
}
