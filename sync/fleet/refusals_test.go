package fleet

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func newRefusingNode(commit, code, message string) status.Node {
	last := &state.LastSync{Outcome: lifecycle.Refused, Commit: commit, RefusalCause: message, Refusal: &state.Refusal{Commit: commit, Reason: code}}
	return status.Node{Confirmed: &state.Origin{Commit: "good"}, Desired: &state.Origin{Commit: commit}, LastSync: last}
}

func TestRefusals_Lifetime(t *testing.T) {
	now := time.Now()
	refusing := newRefusingNode("bad", state.ReasonImage, "first")
	reverted := status.Node{Confirmed: &state.Origin{Commit: "revert"}, LastSync: &state.LastSync{Outcome: lifecycle.Confirmed}}
	waiting := refusing
	waiting.Wait = &state.Wait{Check: lifecycle.CheckSlot}
	for name, test := range map[string]struct {
		nodes []status.Node
		block *rule.Block
		step  time.Duration
		want  []string
	}{
		"a refusal outlasts a revert":                {nodes: []status.Node{refusing, reverted}, want: []string{"bad first"}},
		"a varying error causes no write":            {nodes: []status.Node{refusing, newRefusingNode("bad", state.ReasonImage, "second")}, want: []string{"bad first"}},
		"another kind of refusal replaces it":        {nodes: []status.Node{refusing, newRefusingNode("bad", state.ReasonSecret, "second")}, want: []string{"bad second"}},
		"it ends when the node requests a slot":      {nodes: []status.Node{refusing, waiting}},
		"it ends when the node runs the commit":      {nodes: []status.Node{refusing, {Confirmed: &state.Origin{Commit: "bad"}}, reverted}},
		"it expires after the node has moved on":     {nodes: []status.Node{refusing, reverted}, step: maxRollbackAge + time.Hour},
		"it does not expire while it is current":     {nodes: []status.Node{refusing, refusing}, step: maxRollbackAge + time.Hour, want: []string{"bad first"}},
		"a rewind is forgotten with the next commit": {nodes: []status.Node{newRefusingNode("old", gitsrc.ReasonRewind, "reset"), reverted}},
		"another node's block is not repeated":       {nodes: []status.Node{newRefusingNode("bad", state.ReasonBlockedElsewhere, "x")}},
		"the node's own block is not repeated":       {nodes: []status.Node{refusing}, block: &rule.Block{Commit: "bad"}},
	} {
		t.Run(name, func(t *testing.T) {
			var refusals []Refusal
			for i, node := range test.nodes {
				refusals = updateRefusals(refusals, node, test.block, now.Add(time.Duration(i)*test.step))
			}
			var got []string
			for _, r := range refusals {
				got = append(got, r.Commit+" "+r.Reason)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("refusals = %q, want %q", got, test.want)
			}
		})
	}
	t.Run("only the newest refusals are kept", func(t *testing.T) {
		var refusals []Refusal
		for i := range 20 {
			refusals = updateRefusals(refusals, newRefusingNode(fmt.Sprint(i), state.ReasonContent, "x"), nil, now)
		}
		if len(refusals) != maxRefusals || refusals[0].Commit != "19" {
			t.Errorf("refusals = %+v", refusals)
		}
	})
}

func TestRefusals_HaveDetailsOnlyWhileTheyLast(t *testing.T) {
	var refusals []Refusal
	for _, step := range []struct{ commit, err, want string }{{"a", "first", "first"}, {"a", "varying", "first"}, {"b", "other", ""}, {"a", "again", "again"}} {
		node := newRefusingNode(step.commit, state.ReasonImage, "a cause")
		node.LastSync.Error = step.err
		refusals = updateRefusals(refusals, node, nil, time.Now())
		if got := refusals[len(refusals)-1].Details; got != step.want {
			t.Errorf("%+v: the details of commit a are %q", step, got)
		}
	}
}

func TestRefusals_NameTheCurrentRule(t *testing.T) {
	var refusals []Refusal
	// These rules share a guard name, and therefore a code. The first record is from a release without rules.
	for _, name := range []string{"", "KubeletUnreachable", "HostPathType"} {
		node := newRefusingNode("bad", state.ReasonGuard+"KubeletNotReady", "cause "+name)
		node.LastSync.Refusal.Rule = name
		refusals = updateRefusals(refusals, node, nil, time.Now())
		if len(refusals) != 1 || refusals[0].Rule != name || refusals[0].Reason != "cause "+name {
			t.Errorf("after a refusal by the rule %q, refusals = %+v", name, refusals)
		}
	}
}
