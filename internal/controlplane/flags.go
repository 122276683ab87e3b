package controlplane

import (
	"slices"
	"strings"
)

// Flag is one occurrence of a flag in a command line.
type Flag struct {
	// Name has no leading dashes, and hyphens in place of underscores (WordSepNormalizeFunc in
	// k8s.io/component-base/cli/flag).
	Name string
	// Value is "true" if HasValue is false.
	Value    string
	HasValue bool
	// Start and End delimit the one or two words of the flag, as in words[Start:End].
	Start, End int
}

// isFlag reports whether a word starts a flag. A negative number and a lone dash, which means standard output, are values.
func isFlag(word string) bool {
	if name, hasTwoDashes := strings.CutPrefix(word, "--"); hasTwoDashes {
		return name != "" && !strings.ContainsAny(name[:1], "-=")
	}
	name, hasDash := strings.CutPrefix(word, "-")
	return hasDash && name != "" && !strings.ContainsAny(name[:1], "=0123456789")
}

// ParseFlags returns the flags of a command line in order, and skips its other words. It accepts the forms that etcd and
// the Kubernetes programs accept: --flag=value, --flag value, and a bare --flag for true, each with one dash or two. These
// programs take no positional arguments, so a non-flag word after a flag is that flag's value.
func ParseFlags(words []string) (flags []Flag) {
	for i := 0; i < len(words); i++ {
		if !isFlag(words[i]) {
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(words[i], "-"), "=")
		flag := Flag{Name: strings.ReplaceAll(name, "_", "-"), Value: value, HasValue: true, Start: i}
		switch {
		case hasValue:
		case i+1 < len(words) && words[i+1] != "--" && !isFlag(words[i+1]):
			i++
			flag.Value = words[i]
		default:
			flag.Value = "true"
			flag.HasValue = false
		}
		flag.End = i + 1
		flags = append(slices.Grow(flags, len(words)-i), flag)
	}
	return flags
}

// RemoveFlags returns a copy of a command line without the flags that match, and without their values.
func RemoveFlags(words []string, matches func(Flag) bool) []string {
	return removeWords(words, slices.DeleteFunc(ParseFlags(words), func(flag Flag) bool { return !matches(flag) }))
}

// removeWords returns a copy of a command line without the words of some of its flags, which must be in order.
func removeWords(words []string, flags []Flag) []string {
	var rest []string
	next := 0
	for _, flag := range flags {
		rest = append(rest, words[next:flag.Start]...)
		next = flag.End
	}
	return slices.Concat(rest, words[next:])
}

// ParsePairs parses the values of a flag of the form KEY=VALUE,KEY=VALUE. The last value of a key counts, and a key without
// "=" has an empty value.
func ParsePairs(values ...string) map[string]string {
	pairs := map[string]string{}
	for pair := range strings.SplitSeq(strings.Join(values, ","), ",") {
		key, value, _ := strings.Cut(pair, "=")
		if key = strings.TrimSpace(key); key != "" {
			pairs[key] = strings.TrimSpace(value)
		}
	}
	return pairs
}

// HasConflictingPair reports whether two lists of KEY=VALUE pairs give a key different values. Such flags merge their pairs
// (featuregate.Set and flag.ConfigurationMap in k8s.io/component-base).
func HasConflictingPair(earlier, later string) bool {
	values := ParsePairs(earlier)
	for key, value := range ParsePairs(later) {
		if previous, exists := values[key]; exists && previous != value {
			return true
		}
	}
	return false
}
