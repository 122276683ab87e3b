package review

import (
	"slices"
	"strings"
	"testing"
)

// filterFindings returns the findings that contain a text.
func filterFindings(findings []Finding, text string) []Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool { return !strings.Contains(f.Message, text) })
}

func TestEngine_WarnsAboutRepeatedFlags(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"a later copy overrides the new one":   {"--v=1", "--v=4 --v=1", "gets --v=4, and then --v=1"},
		"the new copy overrides an earlier":    {"--v=1", "--v=1 --v=4", "gets --v=1, and then --v=4"},
		"the copies are written differently":   {"--event-ttl 1h", "--event_ttl=2h --event-ttl 1h", "gets --event-ttl=2h, and then --event-ttl=1h"},
		"a Boolean flag has no value":          {"--profiling", "--profiling=false --profiling", "and then --profiling=true"},
		"the overridden copy is edited":        {"--v=1 --v=2", "--v=4 --v=2", "gets --v=4, and then --v=2"},
		"a gate is set twice":                  {"--feature-gates=A=true", "--feature-gates=A=false --feature-gates=A=true", "and then --feature-gates=A=true"},
		"the last copy is edited":              {"--v=1 --v=2", "--v=1 --v=4", ""},
		"another flag changes":                 {"--v=1 --v=2", "--v=1 --v=2 --event-ttl=2h", ""},
		"the copies agree":                     {"--v=1", "--v=1 --v=1", ""},
		"different gates add up":               {"--feature-gates=A=true", "--feature-gates=A=true --feature-gates=B=true", ""},
		"the keys that verify tokens add up":   {"--service-account-key-file=/a", "--service-account-key-file=/a --service-account-key-file=/b", ""},
		"the only copy is given another value": {"--v=1", "--v=4", ""},
	} {
		t.Run(name, func(t *testing.T) {
			before := newTree(oneNode, newPod("kube-apiserver", "v1.36.3", strings.Fields(c.before)...))
			after := newTree(oneNode, newPod("kube-apiserver", "v1.36.3", strings.Fields(c.after)...))
			report := reviewFiles(t, Options{}, before, after)
			expectFinding(t, filterFindings(report.Warnings, "last copy"), c.want)
			expectFinding(t, report.Refusals, "")
		})
	}
}
