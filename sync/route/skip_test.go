package route_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/route"
)

func TestPlan_ListsSkips(t *testing.T) {
	const diverged = "a:1 b:2 x:3<a y:4! m:5<b,y"
	for name, c := range map[string]struct {
		history, running string
		unsigned         []string
		peers            []rule.Node
		want             string
	}{
		"a diverged step":                        {history: diverged, running: "b", want: "y"},
		"each diverged step":                     {history: "a:1 b:2 x:3<a y:4! z:5! m:6<b,z", running: "b", want: "y z"},
		"squashed steps":                         {history: "a:1 b:2!!", running: "a", want: "b"},
		"an unverified step":                     {history: "a:1 b:2 c:3?", running: "a", unsigned: []string{"b"}, want: "c"},
		"a node without a place":                 {history: "a:1 b:2 c:3! d:4!", running: "gone", want: "d"},
		"not before the change that skips it":    {history: "a:1 b:2 c:3!!", running: "a"},
		"not a finished step":                    {history: diverged, running: "b", peers: controlPlane("m", "m")},
		"not finished steps that were squashed":  {history: "a:1 b:2!!", running: "a", peers: controlPlane("b", "b")},
		"not a canceled step":                    {history: diverged + " n:5~y", running: "b"},
		"not if the cancellation is void":        {history: diverged + " n:5~y", running: "b", peers: controlPlane("m", "b")},
		"not if that of squashed steps is void":  {history: "a:1 b:2!! c:2~b", running: "a", peers: controlPlane("b", "a")},
		"not a canceled step of a lost position": {history: "a:1 b:2 c:3! d:4! e:4~d", running: "gone"},
	} {
		t.Run(name, func(t *testing.T) {
			in := newInput(t, c.history, c.running)
			in.Repository = repository{contents: in.Repository.(repository).contents, unsigned: c.unsigned}
			if route.NewQuery(in).NeedsPeers {
				in.Peers = c.peers
			}
			planned, err := route.Plan(in)
			var barriers []string
			for _, skip := range planned.Skips {
				barriers = append(barriers, skip.Step.Barrier)
			}
			if got := strings.Join(barriers, " "); err != nil || got != c.want {
				t.Errorf("the skipped barriers are %q with the error %v, want %q", got, err, c.want)
			}
		})
	}
}

func TestPlan_KeepsTrailerOfUndoneCommit(t *testing.T) {
	// The commit d cancels the barrier c with a trailer or as a revert, and e undoes its changes.
	const history = "a:111 b:211 c:221! d:222~c e:321"
	withTrailer := func(in *route.Input) {
		withChanges(in)
		commit := in.Graph.Commits["d"]
		commit.CancelTrailers = commit.Cancels
		in.Graph.Commits["d"] = commit
	}
	runCases(t, map[string]routeCase{
		"a trailer outlasts the changes of its commit": {history: history, change: withTrailer, want: "e canceled:c"},
		"a revert that names the commit withdraws it":  {history: history + "~d", change: withTrailer, want: "b e"},
		"so does one that names its merge":             {history: "a:111 b:211 c:221! d:222~c m:222<c,d e:321~m", change: withTrailer, want: "b e"},
		"a revert does not outlast its changes":        {history: history, change: withChanges, want: "b e"},
	})
}
