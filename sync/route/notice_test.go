package route_test

import (
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/route"
)

func TestRoute_MayHaveMissedSteps(t *testing.T) {
	for name, c := range map[string]struct {
		history, running, content string
		isTruncated, want         bool
	}{
		"unknown manifests before a step":    {history: "a:1 b:2!", content: "0", want: true},
		"steps may precede the graph":        {history: "a:1 b:2", content: "0", isTruncated: true, want: true},
		"the whole history has no steps":     {history: "a:1 b:2", content: "0"},
		"the manifests are in the history":   {history: "a:1 b:2!", content: "1"},
		"an empty node has missed nothing":   {history: "a:1 b:2!"},
		"a node with state is not a new one": {history: "a:1 b:2!", content: "0", running: "gone"},
	} {
		t.Run(name, func(t *testing.T) {
			in := newInput(t, c.history, c.running)
			in.RunningContent = c.content
			if c.isTruncated {
				in.Graph.Commits["a"] = gitsrc.GraphCommit{Parents: []string{"older"}}
			}
			if planned, err := route.Plan(in); err != nil || planned.MayHaveMissedSteps() != c.want {
				t.Errorf("MayHaveMissedSteps = %t, with the error %v", planned.MayHaveMissedSteps(), err)
			}
		})
	}
}

func TestPlan_BlamesNoUntrustedStepForLaterHop(t *testing.T) {
	in := newInput(t, "a:v1 b:v2 c:v2! d:v4!", "a")
	in.Repository = repository{contents: in.Repository.(repository).contents, unsigned: []string{"b", "c"}}
	in.Peers = controlPlane("c")
	if planned, err := route.Plan(in); err == nil || planned.Untrusted != "" {
		t.Errorf("Untrusted = %q, with the error %v", planned.Untrusted, err)
	}
}
