//go:build e2e

package singlenode

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// testPlacement checks which schedulers get a warning for binding Pods that fit no Node, and that it stops nothing.
func (s *stage) testPlacement(r *rig) {
	withProfile := func(profile string) func(*rig) { return configures(schedulerPod, "--config", schedulerConfig(profile)) }
	without := func(plugin string) func(*rig) {
		return withProfile("profiles: [{plugins: {multiPoint: {disabled: [{name: " + plugin + "}]}}}]")
	}
	rehearse := func(name string, edit func(*rig), want string) {
		s.reset(r)
		edit(r)
		r.pushed(name)
		began := time.Now()
		code, out := r.perch("plan", "--rehearse", "-o", "json")
		r.tl.Add("RESULT %s: accepted after %.1f s", name, time.Since(began).Seconds())
		var plan struct {
			Rehearsal []rehearsedPod
			Warnings  []struct{ Message string }
		}
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&plan); err != nil {
			r.Fatalf("%s: perch plan --rehearse exited with %d: %v\n%s", name, code, err, out)
		}
		if code != 6 || slices.ContainsFunc(plan.Rehearsal, func(pod rehearsedPod) bool { return !s.hasPassed(pod) }) {
			r.Errorf("%s: perch plan --rehearse exited with %d, want 6 and passed Pods:\n%s", name, code, out)
		}
		isStored := func(warning struct{ Message string }) bool { return strings.Contains(warning.Message, "in revision ") }
		if got := findIgnoredConstraints(slices.DeleteFunc(plan.Warnings, isStored)); got != want {
			r.Errorf("%s: the scheduler is said to ignore %q, want %q", name, got, want)
		}
	}
	rehearse("the default profile", addsFlags(schedulerPod, "--v=1"), "")
	rehearse("no scoring", withProfile("profiles: [{plugins: {score: {disabled: [{name: '*'}]}}}]"), "")
	rehearse("no filter for requests", without("NodeResourcesFit"), "resource requests")
	// A controller manager removes the taint of a Node that is not ready yet.
	rehearse("no filter for taints", allOf(without("TaintToleration"), addsFlags(managerPod, "--v=1")), "taints")
	rehearse("a new controller manager too", allOf(addsFlags(schedulerPod, "--v=1"), addsFlags(managerPod, "--v=1")), "")

	original := s.goodCommit
	s.reset(r)
	withProfile(singleFilterProfile)(r)
	r.startAgent()
	s.confirm(r, "Keep only one filter")
	if got := findIgnoredConstraints(r.status().LastSync.Warnings); got != "taints and node selectors" {
		r.Errorf("perch status says that the scheduler ignores %q, want taints and node selectors", got)
	}
	rehearse("a filter that is off already", addsFlags(schedulerPod, "--v=1"), "")

	s.goodCommit = original
	s.reset(r)
	s.confirm(r, "Restore the filters")
	if got := findIgnoredConstraints(r.status().LastSync.Warnings); got != "" {
		r.Errorf("after the revert, perch status says that the scheduler ignores %q", got)
	}
}

func findIgnoredConstraints(warnings []struct{ Message string }) string {
	for _, warning := range warnings {
		if _, rest, isFound := strings.Cut(warning.Message, "kube-scheduler ignores "); isFound {
			constraints, _, _ := strings.Cut(rest, ":")
			return constraints
		}
	}
	return ""
}
