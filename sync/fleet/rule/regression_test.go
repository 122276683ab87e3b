package rule

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestDecide_HoldsBackOnlyASuspectRevision(t *testing.T) {
	reportedAt := time.Unix(1_700_000_000, 0)
	type scene struct {
		request Request
		fleet   Fleet
		// nodes holds a failing node and a healthy one in the first group, and the requesting node.
		nodes []Node
	}
	widen := func(s *scene) {
		s.request.Place.Before[0].MaxUnavailable = new(intstr.FromInt(2))
		s.nodes[0].Regression.IsBlocking = false
	}
	joinFirstGroup := func(s *scene) {
		s.request.Place = nodeselect.Place{Group: s.request.Place.Before[0]}
		s.nodes[2].Group = "first"
	}
	requestFix := func(s *scene) {
		joinFirstGroup(s)
		s.request.Commit = "fix"
		s.nodes[1].Commit = "fix"
		s.nodes[0].WaitingFor = "window"
	}
	for name, test := range map[string]struct {
		change func(*scene)
		// want is a part of the reason, or empty if the node may proceed.
		want string
	}{
		"the suspect commit waits": {func(*scene) {}, "held back by node a"},
		"so does a later commit with the same revision": {func(s *scene) {
			s.nodes[0].Regression.Origin = "earlier"
		}, "git revert earlier"},
		"a step names the way past its barrier":                  {func(s *scene) { s.request.LaterCommits = []string{"fix"} }, "Cancel-Barrier"},
		"a commit waits until the failing node has evaluated it": {requestFix, "waiting to be evaluated by node a"},
		"and goes ahead if it renders another revision there": {func(s *scene) {
			requestFix(s)
			s.nodes[0].DesiredCommit = "fix"
		}, ""},
		"a failing node does not wait for another one": {func(s *scene) {
			requestFix(s)
			s.request.HasRegression = true
			s.nodes[0].Name = "d" // Failing nodes queue by name.
			s.nodes[2].Regression = &Regression{Block: Block{Commit: "old"}}
		}, ""},
		"the fix of a failed change does not wait": {func(s *scene) {
			requestFix(s)
			s.request.IsFix = true
		}, ""},
		"a node is not held back by its own outdated report": {func(s *scene) {
			s.nodes[0].Name = s.request.Node
		}, ""},
		"an unready node need not evaluate a commit": {func(s *scene) {
			s.request.Commit = "fix"
			s.nodes[1].Commit = "fix"
			s.nodes[0].Ready = false
		}, ""},
		"a retry ends the wait for an evaluation": {func(s *scene) {
			requestFix(s)
			s.request.Place.Group.MaxUnavailable = new(intstr.FromInt(2))
			s.fleet.Control.Retry = &Retry{Commit: "fix", OperatorAction: OperatorAction{Time: reportedAt.Add(time.Second)}}
		}, ""},
		"below the limit, the next group starts": {widen, ""},
		"an unready node completes the limit": {func(s *scene) {
			widen(s)
			s.nodes[1].Ready = false
		}, "held back by node a"},
		"in the same group, both count against the slots": {func(s *scene) {
			widen(s)
			joinFirstGroup(s)
			s.nodes[1].Ready = false
		}, "a Pod on node a has been failing"},
		"a retry releases the commit": {func(s *scene) {
			s.fleet.Control.Retry = &Retry{Commit: "bad", OperatorAction: OperatorAction{Time: reportedAt.Add(time.Second)}}
		}, ""},
		"an earlier retry does not": {func(s *scene) {
			s.fleet.Control.Retry = &Retry{Commit: "bad", OperatorAction: OperatorAction{Time: reportedAt.Add(-time.Second)}}
		}, "held back by node a"},
		"a node that was taken out of its group holds nothing back": {func(s *scene) { s.nodes[0].Group = "" }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			regression := &Regression{Block: Block{Commit: "bad", Time: reportedAt}, Origin: "bad", IsBlocking: true}
			s := scene{
				request: Request{Node: "c", Commit: "bad", Place: nodeselect.Place{Group: nodeselect.Group{Name: "second"}, Before: []nodeselect.Group{{Name: "first"}}}},
				nodes: []Node{
					{Name: "a", Group: "first", Ready: true, Commit: "bad", DesiredCommit: "bad", Regression: regression},
					{Name: "b", Group: "first", Ready: true, Commit: "bad", DesiredCommit: "bad"},
					{Name: "c", Group: "second", Ready: true, Commit: "old", DesiredCommit: "bad"},
				},
			}
			test.change(&s)
			s.fleet.Now = reportedAt.Add(time.Hour)
			s.fleet.Blocked = s.nodes[:1]
			s.fleet.Groups = IndexByGroup(s.nodes, nil)
			err := Decide(s.request, NewCompleteFleet(s.fleet)).Err
			if (err == nil) != (test.want == "") || (err != nil && !strings.Contains(err.Error(), test.want)) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}
