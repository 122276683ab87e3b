package podcheck

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// OverriddenFlag is a flag whose earlier value has no effect, because the command line sets it again.
type OverriddenFlag struct {
	Name    string
	Earlier FlagOccurrence
	Last    FlagOccurrence
}

// FlagOccurrence is one place in which a command line sets a flag.
type FlagOccurrence struct {
	// Field is the path of the list item that names the flag, and Word is that item.
	Field string
	Word  string
	Value string
}

// listFlagPattern matches the names of the Kubernetes flags that collect all their values (pflag's StringSlice and
// StringArray). Nearly all are plurals; the others are in k8s.io/kubernetes/pkg/kubeapiserver/options and
// k8s.io/apiserver/pkg/server/options.
var listFlagPattern = regexp.MustCompile(`[^s]s$|-headers-prefix$|^(authorization-mode|oidc-required-claim|service-account-(issuer|key-file)|tls-sni-cert-key)$`)

// FindOverriddenFlags returns the flags of a Pod's control plane components that are repeated with another value, unless
// the values add up.
func FindOverriddenFlags(pod *corev1.Pod) (overridden []OverriddenFlag) {
	for _, component := range controlplane.Detect(pod) {
		for _, name := range component.Flags() {
			occurrences := findOccurrences(pod, component, name)
			for _, earlier := range occurrences {
				if last := occurrences[len(occurrences)-1]; isOverride(component.Name, name, earlier.Value, last.Value) {
					overridden = append(overridden, OverriddenFlag{name, earlier, last})
				}
			}
		}
	}
	return overridden
}

// maxOccurrences limits how often a flag may be repeated and still be examined, because
// each occurrence is searched for in the source files.
const maxOccurrences = 10

// findOccurrences returns the list items that set a repeated flag. It returns nil if a script or a variable sets the flag.
func findOccurrences(pod *corev1.Pod, component controlplane.Component, name string) (occurrences []FlagOccurrence) {
	values := component.Values(name)
	index := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == component.Container.Name })
	if len(values) < 2 || len(values) > maxOccurrences || index < 0 {
		return nil
	}
	collect := func(list string, words []string) {
		for i, word := range words {
			if strings.HasPrefix(word, "-") && len(controlplane.ParseSettings(corev1.Container{Args: []string{word}}).Values(name)) > 0 {
				occurrences = append(occurrences, FlagOccurrence{Field: fmt.Sprintf("spec.containers[%d].%s[%d]", index, list, i), Word: word})
			}
		}
	}
	collect("command", component.Container.Command)
	collect("args", component.Container.Args)
	if len(occurrences) != len(values) {
		return nil
	}
	for i, value := range values {
		occurrences[i].Value = value
	}
	return occurrences
}

// isOverride reports whether a later value of a flag discards an earlier one, or a part of it.
func isOverride(program, flag, earlier, later string) bool {
	if earlier == later {
		return false
	}
	// Each flag of etcd replaces its value, even a list of URLs (go.etcd.io/etcd/pkg/flags), except for its feature gates.
	if program == controlplane.Etcd && flag != "feature-gates" {
		return true
	}
	if flag == "feature-gates" || flag == "runtime-config" {
		return hasConflictingPair(earlier, later)
	}
	_, numberErr := strconv.ParseFloat(later, 64)
	isScalar := numberErr == nil || later == "true" || later == "false"
	return isScalar || !listFlagPattern.MatchString(flag)
}

// hasConflictingPair reports whether two lists of KEY=VALUE pairs give a key different values. Such flags merge their pairs
// (featuregate.Set and flag.ConfigurationMap in k8s.io/component-base).
func hasConflictingPair(earlier, later string) bool {
	values := map[string]string{}
	for pair := range strings.SplitSeq(earlier, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
		values[key] = value
	}
	for pair := range strings.SplitSeq(later, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
		if previous, exists := values[key]; exists && previous != value {
			return true
		}
	}
	return false
}
