package cli

import (
	"errors"
	"io"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
)

// LogFormat is the format of log lines. It implements pflag.Value.
type LogFormat string

// These are the supported log formats.
const (
	LogFormatText LogFormat = "text"
	LogFormatJSON LogFormat = "json"
)

// String implements pflag.Value.
func (f *LogFormat) String() string { return string(*f) }

// Type implements pflag.Value.
func (f *LogFormat) Type() string { return "string" }

// Set implements pflag.Value.
func (f *LogFormat) Set(value string) error {
	format := LogFormat(value)
	if format != LogFormatText && format != LogFormatJSON {
		return errors.New("must be text or json")
	}
	*f = format
	return nil
}

// AddLogFormatFlag adds the --log-format flag to cmd and its subcommands.
func AddLogFormatFlag(o *Options, cmd *cobra.Command) {
	cmd.PersistentFlags().Var(&o.LogFormat, "log-format", "log `format`: text or json (default text; json for \"perch run\" without a terminal)")
	formats := []string{string(LogFormatText), string(LogFormatJSON)}
	cmd.RegisterFlagCompletionFunc("log-format", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)) //nolint:errcheck // The flag is defined above.
}

// NewLogger returns a logger that writes to out. Unless --log-format is set, it logs text, except that the daemon logs
// JSON if out is not a terminal.
func (o *Options) NewLogger(out io.Writer) *logrus.Logger {
	format := o.LogFormat
	if format == "" && o.Daemon && !terminal.IsTerminal(out) {
		format = LogFormatJSON
	}
	log := logrus.New()
	log.SetOutput(out)
	if format == LogFormatJSON {
		// Users copy overrides from the log, so the ">" in them must not be escaped.
		log.SetFormatter(&logrus.JSONFormatter{DisableHTMLEscape: true})
	} else {
		log.SetFormatter(&logrus.TextFormatter{FullTimestamp: true})
	}
	if o.Verbose {
		log.SetLevel(logrus.DebugLevel)
	}
	return log
}
