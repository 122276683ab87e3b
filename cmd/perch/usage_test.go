package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

func runMain(args ...string) (code int, stdout, stderr string) {
	var out, diagnostics bytes.Buffer
	code = Main(args, &out, &diagnostics)
	return code, out.String(), diagnostics.String()
}

func TestMain_RejectsUnknownSubcommandsEverywhere(t *testing.T) {
	wantHelp := func(args ...string) {
		if code, stdout, stderr := runMain(args...); code != cli.ExitOK || stdout == "" {
			t.Errorf("perch %q: exit code %d, want the help: %s", args, code, stderr)
		}
	}
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		path := strings.Fields(cmd.CommandPath())[1:]
		wantHelp(slices.Concat([]string{"help"}, path)...)
		wantHelp(slices.Concat(path, []string{"--help"})...)
		unknown := slices.Concat(path, []string{"no-such-command"})
		var lines [][]string
		switch {
		case cmd.HasSubCommands() || !cmd.Runnable():
			lines = [][]string{unknown, slices.Concat([]string{"help"}, unknown), slices.Concat(unknown, []string{"--help"}), slices.Concat(path, []string{""})}
		case cmd.Use == cmd.Name() && cmd.ValidateArgs([]string{"no-such-command"}) == nil:
			t.Errorf("%s accepts an argument that its usage does not name", cmd.CommandPath())
		}
		for _, args := range lines {
			if code, stdout, stderr := runMain(args...); code != cli.ExitUsage || stdout != "" || !strings.Contains(stderr, "unknown command") {
				t.Errorf("perch %q: exit code %d, want a usage error: %s%s", args, code, stdout, stderr)
			}
		}
		for _, child := range cmd.Commands() {
			walk(child)
		}
	}
	root := newRootCommand()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	walk(root)
	for _, line := range []string{"node", "encryption", "completion", "completion bash", "api", "--help status", "etcd --help status", "rollback abc --help"} {
		wantHelp(strings.Fields(line)...)
	}
}
