package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// syncCommands lists the commands whose effect `perch plan` previews.
var syncCommands = []string{"perch once", "perch run", "perch sync", "perch release"}

// localCommandPattern matches the commands that take no argument, and work only on the node on which they run.
var localCommandPattern = regexp.MustCompile(`^perch (hold|release|sync|plan|check|once|setup|renew-certificates|reset-state|etcd .+)$`)

// NewCommandGroup configures cmd as a parent of subcommands and returns it. An unknown subcommand is an error that
// suggests similar names.
func NewCommandGroup(cmd *cobra.Command) *cobra.Command {
	cmd.Args = rejectSubcommand
	return cmd
}

// rejectSubcommand reports the first argument, if there is one, as an unknown subcommand.
func rejectSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	message := fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath())
	cmd.SuggestionsMinimumDistance = 2
	if suggestions := cmd.SuggestionsFor(args[0]); len(suggestions) > 0 {
		message += "; did you mean " + strings.Join(suggestions, " or ") + "?"
	}
	return errors.New(message)
}

// Execute runs a command line, and returns the selected command. It also rejects an unknown subcommand where cobra would
// print a help text and succeed: below a command that cannot run, after "help", and with --help.
func Execute(ctx context.Context, root *cobra.Command) (*cobra.Command, error) {
	var unknownErr error
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if unknownErr = checkHelpTopic(cmd, cmd.Flags().Args()); unknownErr == nil {
			printHelp(cmd, args)
		}
	})
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) //nolint:errcheck // The command was just added.
	help.Args = func(_ *cobra.Command, args []string) error { return checkHelpTopic(root, args) }
	cmd, err := root.ExecuteContextC(ctx)
	return cmd, cmp.Or(err, unknownErr)
}

// checkHelpTopic returns an error unless args name a command below parent. That command's own arguments may follow.
func checkHelpTopic(parent *cobra.Command, args []string) error {
	cmd, rest, err := parent.Find(args)
	if err != nil || cmd.Runnable() && !cmd.HasSubCommands() {
		return err
	}
	return rejectSubcommand(cmd, rest)
}

// WithUsageHint appends the usage line of cmd to err, along with a hint if args contain a common mistake.
func WithUsageHint(cmd *cobra.Command, args []string, err error) error {
	return fmt.Errorf("%w%s\nusage: %s\nsee: %s --help", err, findUsageHint(cmd, args, err), cmd.UseLine(), cmd.CommandPath())
}

// findUsageHint returns the hint for a common mistake in args, or an empty string.
func findUsageHint(cmd *cobra.Command, args []string, err error) string {
	for _, arg := range slices.Backward(args) {
		name := strings.TrimLeft(arg, "-–—")
		hasWrongDashes := arg != name && !strings.HasPrefix(arg, "--")
		flagName, _, _ := strings.Cut(name, "=")
		if hasWrongDashes && cmd.Flags().Lookup(flagName) != nil {
			return fmt.Sprintf("; use --%s (two hyphens) instead of %q", name, arg)
		}
	}
	if err.Error() == "unknown flag: --dry-run" && slices.Contains(syncCommands, cmd.CommandPath()) {
		return "; use `perch plan` to preview changes"
	}
	if strings.HasPrefix(err.Error(), "unknown command") {
		return explainArgument(cmd)
	}
	if strings.HasPrefix(err.Error(), "accepts") && strings.Contains(cmd.Use, " DIR") {
		return `; DIR is the repository directory, for example "."`
	}
	return ""
}

// explainArgument returns the hints for an argument of a command that takes none.
func explainArgument(cmd *cobra.Command) (hint string) {
	mayBeNode := !strings.Contains(cmd.Flags().Arg(0), " ")
	if mayBeNode && localCommandPattern.MatchString(cmd.CommandPath()) {
		hint = "; it takes no node, so run it on the node itself"
	}
	if cmd.Flags().Lookup("reason") != nil {
		hint += "; use --reason to give a reason"
	}
	return hint
}

// WithSudoHint appends a suggestion to use sudo if err is a permission error and the user is not root.
func WithSudoHint(err error) error {
	isRoot := os.Geteuid() == 0
	hasHint := strings.Contains(err.Error(), "sudo")
	if !errors.Is(err, os.ErrPermission) || isRoot || hasHint {
		return err
	}
	return fmt.Errorf("%w; try again with sudo", err)
}
