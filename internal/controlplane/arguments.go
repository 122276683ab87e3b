package controlplane

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// FoldedFlagProblem describes an argument that contains another flag, and its fix.
const FoldedFlagProblem = "contains another flag, which therefore has no effect; give each flag its own list item, with the same indentation"

var (
	foldedItemPattern   = regexp.MustCompile(`^\S+\s+-\s+["']?--?[a-zA-Z]`)
	embeddedFlagPattern = regexp.MustCompile(`(?s)^-.*\s["']?--[a-zA-Z]`)
	// scriptOptionPattern matches the -c of a shell, also in a group such as -ec.
	scriptOptionPattern = regexp.MustCompile(`^-[aeluvx]*c[aeluvx]*$`)
	// After a single dash, only "=" shows where the name ends and the value begins.
	flagNamePattern = regexp.MustCompile(`^(--[\w.-]+|-[\w.-]+=)`)
)

// Argument is an item of a container's command or args, as the manifest has it.
type Argument struct {
	Text string

	container string
	index     int
}

// ListArguments returns the command line of a container, without the script of a shell.
func ListArguments(container corev1.Container) (arguments []Argument) {
	words := slices.Concat(container.Command, container.Args)
	for i, word := range words {
		if isScript := i > 0 && scriptOptionPattern.MatchString(words[i-1]); !isScript {
			arguments = append(arguments, Argument{Text: word, container: container.Name, index: i})
		}
	}
	return arguments
}

// Flag returns the name of the flag with which the argument starts, including its dashes, or an empty string.
func (a Argument) Flag() string { return strings.TrimSuffix(flagNamePattern.FindString(a.Text), "=") }

// HasFoldedItem reports whether the argument ends in another list item. YAML joins a line that is indented too far to the
// previous one, together with its dash.
func (a Argument) HasFoldedItem() bool { return foldedItemPattern.MatchString(a.Text) }

// HasEmbeddedFlag reports whether a flag's value contains another flag. That is a mistake for a component, whereas another
// program may take a command line or a document as a value.
func (a Argument) HasEmbeddedFlag() bool { return embeddedFlagPattern.MatchString(a.Text) }

// Describe returns a message about a problem of the argument. It omits the value, which may be secret.
func (a Argument) Describe(problem string) string {
	name := cmp.Or(a.Flag(), fmt.Sprintf("item %d of the command line", a.index+1))
	return fmt.Sprintf("%s of container %s %s", name, a.container, problem)
}
