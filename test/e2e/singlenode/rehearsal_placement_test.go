//go:build e2e

package singlenode

import (
	"slices"
	"strings"
	"time"
)

// testPlacement checks which schedulers are refused for binding Pods that fit no Node, and that the override lets them pass.
func (s *stage) testPlacement(r *rig) {
	withProfile := func(profile string) func(*rig) { return configures(schedulerPod, "--config", schedulerConfig(profile)) }
	without := func(plugin string) func(*rig) {
		return withProfile("profiles: [{plugins: {multiPoint: {disabled: [{name: " + plugin + "}]}}}]")
	}
	// The commit must be refused for the constraint ignored, or pass if that is empty.
	rehearse := func(name string, edit func(*rig), ignored string) {
		s.reset(r)
		edit(r)
		r.pushed(name)
		began := time.Now()
		code, pods := r.planWithRehearsal()
		r.tl.Add("RESULT %s: exit code %d after %.1f s", name, code, time.Since(began).Seconds())
		namesConstraint := func(pod rehearsedPod) bool {
			return strings.Contains(pod.Message, "check placement failed: the scheduler ignores "+ignored)
		}
		switch {
		case ignored != "" && (code != 4 || !slices.ContainsFunc(pods, namesConstraint)):
			r.Errorf("%s: perch plan --rehearse exited with %d and %+v, want a refusal because of %s", name, code, pods, ignored)
		case ignored == "" && (code != 6 || slices.ContainsFunc(pods, func(pod rehearsedPod) bool { return !s.hasPassed(pod) })):
			r.Errorf("%s: perch plan --rehearse exited with %d and %+v, want 6 and passed Pods", name, code, pods)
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
	r.pushed("Keep only one filter")
	r.startAgent()
	r.addPrintedOverride()
	s.confirm(r, "Override the check of the placement")
	rehearse("a filter that is off already", addsFlags(schedulerPod, "--v=1"), "")

	s.goodCommit = original
	s.reset(r)
	s.confirm(r, "Restore the filters")
}
