package review

import "testing"

func TestEngine_WarnsWhenPrivilegedPodsAreNoLongerAllowed(t *testing.T) {
	const allowed, forbidden = "--allow-privileged=true", "--allow-privileged=false"
	for _, tt := range []struct {
		name, before, after string
		wantWarning         bool
	}{
		{name: "the flag is turned off", before: allowed, after: forbidden, wantWarning: true},
		{name: "the flag is removed", before: allowed, after: "--v=2", wantWarning: true},
		{name: "the flag is spelled differently", before: allowed, after: "--allow-privileged"},
		{name: "the flag was off before", before: forbidden, after: "--v=2"},
		{name: "the flag is turned on", before: forbidden, after: allowed},
		{name: "only the node knows the value", before: allowed, after: "--allow-privileged=$(PRIVILEGED)"},
		{name: "only the node knows the flags", before: allowed, after: "$(FLAGS)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			before := newTree(oneNode, newPod("kube-apiserver", "v1.37.2", tt.before))
			after := newTree(oneNode, newPod("kube-apiserver", "v1.37.2", tt.after))
			report := reviewFiles(t, Options{OnlyNewAdvice: true}, before, after)
			want := ""
			if tt.wantWarning {
				want = "would no longer allow privileged Pods"
			}
			expectFinding(t, report.Warnings, want)
			if !report.IsValid() {
				t.Errorf("the revision is invalid: %+v", report)
			}
		})
	}
}
