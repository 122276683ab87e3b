package controlplane

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Settings are a component's flags, and etcd's environment. A value that is only known on the node still has a variable in it; see IsKnown.
type Settings struct {
	Hidden string // why there may be flags that cannot be read here; empty if there are none

	flags, env map[string]string
	values     map[string][]string // every value of each flag, in order
}

// Get is a flag's value, the last one if it is repeated, or empty. For etcd ETCD_NAME stands for --name.
func (s Settings) Get(flag string) string {
	if value, given := s.flags[flag]; given {
		return value
	}
	return s.env["ETCD_"+strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))]
}

// Values returns every value of a flag that may be repeated, in the order of the command line.
func (s Settings) Values(flag string) []string { return slices.Clone(s.values[flag]) }

// List is the value of a flag that takes several.
func (s Settings) List(flag string) []string {
	return strings.FieldsFunc(s.Get(flag), func(r rune) bool { return r == ',' || r == ' ' })
}

// Flags are the names of those that are given, sorted and without dashes.
func (s Settings) Flags() []string { return slices.Sorted(maps.Keys(s.flags)) }

// All are the values by name: of flags, and of variables as if they were flags, so that ETCD_CERT_FILE is etcd-cert-file.
func (s Settings) All() map[string]string {
	all := map[string]string{}
	for name, value := range s.env {
		all[strings.ToLower(strings.ReplaceAll(name, "_", "-"))] = value
	}
	maps.Copy(all, s.flags)
	return all
}

// SettingsOf returns the settings of a container's program, whatever that is.
func SettingsOf(c corev1.Container) Settings { return programOf(c).settings() }

// newSettings reads flags in every form that these programs take: --flag=value, --flag value, and --flag alone for true. They take no other
// arguments, so a word that follows a flag and is none is its value.
func newSettings(words []string, env map[string]string) Settings {
	s := Settings{flags: map[string]string{}, env: env, values: map[string][]string{}}
	for i := 0; i < len(words); i++ {
		flag, isFlag := strings.CutPrefix(words[i], "-")
		if !isFlag {
			if !IsKnown(words[i]) {
				s.Hidden = "it takes flags from " + words[i] + ", which is only known on the node"
			}
			continue
		}
		name, value, given := strings.Cut(strings.TrimPrefix(flag, "-"), "=")
		if !given {
			value = "true"
			if i+1 < len(words) && !strings.HasPrefix(words[i+1], "-") {
				i++
				value = words[i]
			}
		}
		name = strings.ReplaceAll(name, "_", "-") // k8s.io/component-base/cli/flag, WordSepNormalizeFunc
		s.flags[name] = value
		s.values[name] = append(s.values[name], value)
	}
	return s
}

// environment has the variables that a container is given.
func environment(c corev1.Container) map[string]string {
	env := map[string]string{}
	for _, variable := range c.Env {
		switch from := variable.ValueFrom; {
		case from == nil:
			env[variable.Name] = Expand(variable.Value, env, longestValue)
		case from.FieldRef != nil && slices.Contains([]string{"status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs"}, from.FieldRef.FieldPath):
			env[variable.Name] = NodeIP
		default:
			env[variable.Name] = hidden(variable.Name)
		}
	}
	return env
}

// hidden is a placeholder for an unknown value.
func hidden(name string) string { return "$(" + name + ")" }

// IsKnown reports whether a value has no variable that is only known on the node.
func IsKnown(value string) bool { return !strings.Contains(value, "$(") }

var variable = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// Expand replaces variables as the kubelet does: $(NAME), with $$ for a dollar. It inserts at most this many bytes.
func Expand(text string, env map[string]string, most int) string {
	return variable.ReplaceAllStringFunc(text, func(found string) string {
		if found == "$$" {
			return "$"
		}
		value, known := env[found[2:len(found)-1]]
		if !known || len(value) > most {
			return found
		}
		most -= len(value)
		return value
	})
}
