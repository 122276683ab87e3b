package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/syntax"

	"github.com/perch-gitops/perch/internal/testing/manual"
)

var (
	codeSpanPattern = regexp.MustCompile("`([^`]+)`")
	requiredPattern = regexp.MustCompile(`^(?:with --([a-z-]+),)?.*\(required\)$`)
)

func TestManual_ShowsOnlyValidCommands(t *testing.T) {
	count := 0
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "examples/*/*.md", "examples/*/*/*.md"} {
		pages, _ := fs.Glob(os.DirFS("../.."), pattern) // The patterns are valid.
		for _, page := range pages {
			text := manual.Read(t, page)
			typed, _ := manual.SplitConsole(strings.Join(manual.FindBlocks(text, "console"), ""))
			for _, script := range append(manual.FindBlocks(text, "sh"), typed...) {
				count += checkScript(t, page, script, false)
			}
			for _, span := range codeSpanPattern.FindAllStringSubmatch(manual.BlankBlocks(text), -1) {
				if strings.Contains(" "+span[1], " perch ") {
					count += checkScript(t, page, strings.ReplaceAll(span[1], "\n", " "), true)
				}
			}
		}
	}
	if count < 300 {
		t.Errorf("found only %d commands", count)
	}
}

// checkScript checks the perch commands in a shell script, and returns their number.
func checkScript(t *testing.T, page, script string, isInProse bool) (count int) {
	t.Helper()
	file, err := syntax.NewParser().Parse(strings.NewReader(script), page)
	if err != nil {
		if !isInProse || strings.HasPrefix(script, "perch ") {
			t.Errorf("%v in %q", err, script)
		}
		return 0
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		var words []string
		if call, isCall := node.(*syntax.CallExpr); isCall {
			for _, word := range call.Args {
				words = append(words, strings.Trim(script[word.Pos().Offset():word.End().Offset()], `"'`))
			}
		}
		i := slices.IndexFunc(words, func(word string) bool { return path.Base(word) == "perch" })
		if i == 0 || (i > 0 && slices.Contains([]string{"sudo", "ssh", "xargs"}, words[0]) && words[i] == "perch" && i+1 < len(words)) {
			count++
			if err := checkCommand(words[i+1:], isInProse); err != nil {
				t.Errorf("%s: %s: %v", page, strings.Join(words[i:], " "), err)
			}
		}
		return true
	})
	return count
}

// checkCommand parses a command without running it. Prose may merely name a command or its flags, without any argument.
func checkCommand(args []string, isInProse bool) error {
	root := newRootCommand()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	if len(args) > 0 && args[0] == "COMMAND" {
		args = args[1:]
	}
	cmd, args, err := root.Find(slices.DeleteFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "[") }))
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	if err := cmd.ParseFlags(args); err != nil && (!isInProse || !errors.As(err, new(*pflag.ValueRequiredError))) {
		return err
	}
	switch args = cmd.Flags().Args(); {
	case isInProse && len(args) == 0:
		return nil
	case cmd.HasSubCommands() && len(args) > 0:
		return fmt.Errorf("unknown command %q", args[0])
	}
	return errors.Join(cmd.ValidateArgs(args), cmd.ValidateRequiredFlags(), cmd.ValidateFlagGroups(), checkRequiredFlags(cmd.Flags()))
}

// checkRequiredFlags goes by the help, because some commands check their flags only when they run.
func checkRequiredFlags(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(flag *pflag.Flag) {
		if match := requiredPattern.FindStringSubmatch(flag.Usage); match != nil && !flag.Changed && (match[1] == "" || flags.Changed(match[1])) {
			err = fmt.Errorf("--%s is required", flag.Name)
		}
	})
	return err
}
