package controlplane

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Settings holds a component's flags and, for etcd, its environment. Values that can only be resolved on the node still
// contain a variable; see IsResolved.
type Settings struct {
	// IncompleteReason explains why some flags may be missing. It is empty if all flags could be determined.
	IncompleteReason string

	flags, env map[string]string
	values     map[string][]string // values holds every value of each flag, in order.
}

// Get returns the last value of a flag, or "" if it is not set. For etcd, ETCD_NAME is equivalent to --name.
func (s Settings) Get(flag string) string {
	if value, ok := s.flags[flag]; ok {
		return value
	}
	return s.env["ETCD_"+strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))]
}

// Values returns every value of a repeatable flag, in command-line order.
func (s Settings) Values(flag string) []string { return slices.Clone(s.values[flag]) }

// List returns the elements of a flag whose value is a list.
func (s Settings) List(flag string) []string {
	return strings.FieldsFunc(s.Get(flag), func(r rune) bool { return r == ',' || r == ' ' })
}

// kubeValues returns the KEY=VALUE pairs of a repeatable flag, without the optional "kube:" that qualifies a feature gate
// with its component.
func (s Settings) kubeValues(flag string) map[string]string {
	return ParsePairs(kubePrefixPattern.ReplaceAllString(strings.Join(s.values[flag], ","), "$1"))
}

var kubePrefixPattern = regexp.MustCompile(`(^|,)\s*kube\s*:`)

// Flags returns the sorted names of the flags that are set, without leading dashes.
func (s Settings) Flags() []string { return slices.Sorted(maps.Keys(s.flags)) }

// All returns all flags and environment variables by name. Variable names are converted to flag style, so
// ETCD_CERT_FILE becomes etcd-cert-file.
func (s Settings) All() map[string]string {
	all := map[string]string{}
	for name, value := range s.env {
		all[strings.ToLower(strings.ReplaceAll(name, "_", "-"))] = value
	}
	maps.Copy(all, s.flags)
	return all
}

// ParseSettings returns the settings of a container's program, whether or not it is a control-plane component.
func ParseSettings(c corev1.Container) Settings { return detectProgram(c).settings() }

func newSettings(words []string, env map[string]string) Settings {
	flags := ParseFlags(words)
	s := Settings{flags: make(map[string]string, len(flags)), env: env, values: make(map[string][]string, len(flags))}
	for _, flag := range flags {
		s.flags[flag.Name] = flag.Value
		s.values[flag.Name] = append(s.values[flag.Name], flag.Value)
	}
	for _, word := range removeWords(words, flags) {
		if !IsResolved(word) {
			s.IncompleteReason = "it takes flags from " + word + ", which can only be resolved on the node"
		}
	}
	return s
}

// containerEnv returns a container's environment variables.
func containerEnv(c corev1.Container) map[string]string {
	env := map[string]string{}
	for _, variable := range c.Env {
		switch from := variable.ValueFrom; {
		case from == nil:
			env[variable.Name] = Expand(variable.Value, env, maxValueBytes)
		case from.FieldRef != nil && slices.Contains([]string{"status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs"}, from.FieldRef.FieldPath):
			env[variable.Name] = NodeIP
		default:
			env[variable.Name] = placeholder(variable.Name)
		}
	}
	return env
}

// placeholder returns the text that represents a variable with an unknown value.
func placeholder(name string) string { return "$(" + name + ")" }

// IsResolved reports whether a value is free of variables that can only be resolved on the node.
func IsResolved(value string) bool { return !strings.Contains(value, "$(") }

var variablePattern = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// Expand expands variables like the kubelet: $(NAME) is replaced with its value, and $$ with a dollar sign. It inserts
// at most maxBytes bytes in total.
func Expand(text string, env map[string]string, maxBytes int) string {
	if !strings.Contains(text, "$") { // Every word of every Pod gets here, and a search is much faster than the pattern.
		return text
	}
	return variablePattern.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$$" {
			return "$"
		}
		value, known := env[match[2:len(match)-1]]
		if !known || len(value) > maxBytes {
			return match
		}
		maxBytes -= len(value)
		return value
	})
}
