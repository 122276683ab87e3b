package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/shell"
)

// This file keeps suggested commands on the cluster that the user has selected. It rewrites finished text, because the
// nodes write much of the advice, and know nothing about the user's kubeconfig.

// These patterns match the start of commands that reach a cluster. Without a node, perch status reads the local one.
// Only the kubectl commands that perch suggests are listed, because a user's reason may quote others.
const (
	fleetCommands = `perch fleet |perch retry --fleet`
	perchCommands = fleetCommands + `|perch (status|history) \w`
	allCommands   = perchCommands + `|kubectl ((label|delete|describe) node|get nodes|apply -[fk] examples/)`
)

// clusterFlags lists the flags that select a fleet, and the commands that accept each of them.
var clusterFlags = []struct {
	name     string
	commands *regexp.Regexp
}{
	{name: "kubeconfig", commands: regexp.MustCompile("^(" + allCommands + ")")},
	{name: "context", commands: regexp.MustCompile("^(" + allCommands + ")")},
	{name: "path", commands: regexp.MustCompile("^(" + perchCommands + ")")},
	{name: "namespace", commands: regexp.MustCompile("^(" + fleetCommands + ")")},
}

var advicePattern = regexp.MustCompile("`(" + allCommands + ")[^`\n]*`")

// unqualifiablePattern matches a command at whose end a flag would be useless, or would belong to another program.
var unqualifiablePattern = regexp.MustCompile(` --help$| -- |[|;&]`)

// KeepClusterInAdvice makes the output and the errors of cmd repeat its cluster flags in each suggested command.
func (o *Options) KeepClusterInAdvice(cmd *cobra.Command) {
	if cmd.Flags().Lookup("context") != nil { // Other commands have flags with the same names and another meaning.
		o.selection = cmd.Flags()
		cmd.SetErr(o.filterAdvice(cmd.ErrOrStderr()))
	}
}

func (o *Options) filterAdvice(out io.Writer) io.Writer {
	return terminal.Filter{Out: out, Rewrite: o.QualifyAdvice}
}

// QualifyData returns a value that is encoded like data, but with QualifyAdvice applied to each of its strings.
func (o *Options) QualifyData(data any) any {
	encoded, err := json.Marshal(data)
	if err != nil || o.selection == nil { // The caller's encoder reports the error.
		return data
	}
	if qualified := sanitize.JSON(encoded, o.QualifyAdvice); !bytes.Equal(qualified, encoded) {
		return json.RawMessage(qualified)
	}
	return data
}

// QualifyAdvice applies QualifyCommand to the commands in backticks.
func (o *Options) QualifyAdvice(text string) string {
	return advicePattern.ReplaceAllStringFunc(text, func(quoted string) string {
		return "`" + o.QualifyCommand(strings.Trim(quoted, "`")) + "`"
	})
}

// QualifyCommand appends the user's cluster flags that a command accepts and lacks.
func (o *Options) QualifyCommand(command string) string {
	if o.selection == nil || unqualifiablePattern.MatchString(command) {
		return command
	}
	for _, flag := range clusterFlags {
		value, _ := o.selection.GetString(flag.name) // The value of an undefined flag is empty.
		option := " --" + flag.name
		hasOption := strings.Contains(command, option+" ") || strings.Contains(command, option+"=")
		if value != "" && flag.commands.MatchString(command) && !hasOption {
			command += option + " " + shell.Quote(value)
		}
	}
	return command
}
