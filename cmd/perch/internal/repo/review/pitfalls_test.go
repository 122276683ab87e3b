package review

import "testing"

func TestEngine_WarnsAboutPitfalls(t *testing.T) {
	good := newTree(oneNode, newPod("web", "1", "--a=b"))
	bad := newTree(oneNode, newPod("web", "1", "--a=b - --c"))
	report := reviewFiles(t, Options{OnlyNewAdvice: true}, good, bad)
	expectFinding(t, report.Warnings, "contains another flag")
	if !report.IsValid() {
		t.Error("a warning has made the revision invalid")
	}
	expectFinding(t, reviewFiles(t, Options{}, nil, bad).Warnings, "contains another flag")
	expectFinding(t, reviewFiles(t, Options{OnlyNewAdvice: true}, bad, bad).Warnings, "")
	expectFinding(t, reviewFiles(t, Options{}, bad, good).Warnings, "")
}
