package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"
)

// WithOutputFlag adds the --output flag to cmd and returns cmd. The flag accepts text, json, yaml and extraFormats,
// and is validated before the command runs.
func WithOutputFlag(o *Options, cmd *cobra.Command, extraFormats ...string) *cobra.Command {
	formats := slices.Concat([]string{"text", "json"}, extraFormats)
	choices := strings.Join(formats, ", ") + " or yaml"
	formats = append(formats, "yaml")
	cmd.Flags().StringVarP(&o.Output, "output", "o", "text", "output `format`: "+choices)
	cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)) //nolint:errcheck // The flag is defined above.
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if slices.Contains(formats, o.Output) {
			return nil
		}
		return WithExitCode(ExitUsage, fmt.Errorf("invalid --output %q: must be %s", o.Output, choices))
	}
	return cmd
}

// Print writes data in the selected output format, using printText for text. The output of repeated calls forms a
// valid JSON or YAML stream.
func (o *Options) Print(out io.Writer, data any, printText func(io.Writer) error) error {
	switch o.Output {
	case "json":
		encoder := json.NewEncoder(out)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		return encoder.Encode(o.QualifyData(data))
	case "yaml":
		encoded, err := yaml.Marshal(o.QualifyData(data))
		if err != nil {
			return err
		}
		if o.printedYAML {
			encoded = append([]byte("---\n"), encoded...)
		}
		o.printedYAML = true
		_, err = out.Write(encoded)
		return err
	default:
		return printText(o.filterAdvice(out))
	}
}
