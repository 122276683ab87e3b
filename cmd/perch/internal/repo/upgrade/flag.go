package upgrade

import (
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// flag is the desired state of --emulated-version or of a Boolean flag.
type flag struct {
	name string
	// value is empty if the flag must be removed.
	value string
}

// newEmulationFlag returns the flag that emulates a minor version, or its removal for 0.
func newEmulationFlag(minor uint) flag {
	if minor == 0 {
		return flag{name: emulationFlagName}
	}
	return flag{name: emulationFlagName, value: formatMinor(KubernetesMajor, minor)}
}

func (f flag) String() string { return "--" + f.name + "=" + f.value }

// describe returns the instruction for changing the flag by hand.
func (f flag) describe() string {
	if f.value == "" {
		return "remove --" + f.name
	}
	return "set " + f.String()
}

// isIn reports whether a component has the flag exactly once with the desired value, or lacks a flag that must be removed.
func (f flag) isIn(settings controlplane.Settings) bool {
	values := settings.Values(f.name)
	if f.value == "" {
		return len(values) == 0
	}
	return slices.Equal(values, []string{f.value})
}

// expression returns a regular expression that matches the flag, with any value, in the forms that this package can edit.
func (f flag) expression() string {
	name := "--" + strings.ReplaceAll(f.name, "-", "[-_]")
	if f.name == emulationFlagName {
		return name + `=(?:kube=)?1\.\d+`
	}
	return name + `(?:=\w+)?`
}

// scriptExpression is like expression, but includes the separator that precedes the flag in a shell script.
func (f flag) scriptExpression() string { return `[ \t]*(?:\\\r?\n[ \t]*)?` + f.expression() }

// omitFlags returns a command line without some flags, whether they are words or part of a shell script.
func omitFlags(words []string, flags []flag) []string {
	rest := slices.Clone(words)
	for _, f := range flags {
		rest = slices.DeleteFunc(rest, regexp.MustCompile(`^`+f.expression()+`$`).MatchString)
		inScript := regexp.MustCompile(f.scriptExpression())
		for i, word := range rest {
			rest[i] = inScript.ReplaceAllString(word, "")
		}
	}
	return rest
}
