package rule

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func asControlPlane(n *Node) { n.IsControlPlane = true }

func newRequestOf(node string) Request {
	return Request{Node: node, Commit: wanted, Place: nodeselect.Place{Group: nodeselect.Group{Name: "cp"}}}
}

func wantDecision(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("the result is %v, want %q", err, want)
	}
}

func TestDecide_KeepsTroubleWithTheWorkers(t *testing.T) {
	members := []Node{waiting("cp-1", asControlPlane), waiting("a-0", notReady), waiting("a-1", degraded)}
	for i := 2; i <= 20; i++ {
		members = append(members, waiting(fmt.Sprint("a-", i)))
	}
	asEtcdHost := func(n *Node) { n.IsEtcdHost = true }
	for name, c := range map[string]struct {
		node, holder, want string
		more               []Node
	}{
		"the control plane passes 20 workers that cannot start": {node: "cp-1"},
		"so does an etcd host":                        {node: "b", more: []Node{waiting("b", asEtcdHost)}},
		"a worker counts an unready worker":           {node: "a-1", want: "node a-0 is not ready"},
		"an unready control-plane node counts":        {node: "cp-1", more: []Node{waiting("cp-2", asControlPlane, notReady)}, want: "node cp-2 is not ready"},
		"an unready etcd host counts":                 {node: "cp-1", more: []Node{waiting("e", asEtcdHost, notReady)}, want: "node e is not ready"},
		"a dead holder is named with the command":     {node: "cp-1", holder: "a-0", want: "perch fleet unlock a-0 --reason"},
		"a degraded holder is named with the command": {node: "cp-1", holder: "a-1", want: "perch fleet unlock a-1 --reason"},
	} {
		t.Run(name, func(t *testing.T) {
			group := Group{Members: slices.Concat(members, c.more), Slots: slots(c.holder)}
			wantDecision(t, Decide(newRequestOf(c.node), in(group)).Err, c.want)
			_, err := DecideRestart(newRequestOf(c.node), in(group), group.Members)
			wantDecision(t, err, c.want)
		})
	}
	t.Run("a failed restart in another group stops only workers", func(t *testing.T) {
		for node, want := range map[string]string{"cp-1": "", "a-2": "has not recovered"} {
			_, err := DecideRestart(newRequestOf(node), in(Group{Members: members}, func(f *Fleet) { f.Slots = slots("w") }), []Node{waiting("w", notReady)})
			wantDecision(t, err, want)
		}
	})
}

func TestDecide_IgnoresOnlyAnInheritedBlockOfAWorker(t *testing.T) {
	const refused = "will not be rolled out further"
	for name, c := range map[string]struct {
		block  Block
		hasRun bool
		want   string
	}{
		"the node runs the failed commit":           {Block{Commit: wanted, FailedOnWorker: older}, true, ""},
		"the worker has not evaluated the commit":   {Block{Commit: older, FailedOnWorker: older}, true, ""},
		"the worker has moved to another commit":    {Block{Commit: wanted, FailedOnWorker: older, Replaced: true}, true, ""},
		"the worker only backs off":                 {Block{Commit: wanted, FailedOnWorker: older, Until: noon}, true, ""},
		"the node lacks the failed commit":          {Block{Commit: wanted, FailedOnWorker: older}, false, refused},
		"the commit itself has failed":              {Block{Commit: wanted, FailedOnWorker: wanted}, true, refused},
		"the block is from another role or release": {Block{Commit: wanted}, true, refused},
	} {
		t.Run(name, func(t *testing.T) {
			request := newRequestOf("cp-1")
			request.HasRun = func(string) bool { return c.hasRun }
			worker := Node{Name: "w", Ready: true, Group: "workers", DesiredCommit: c.block.Commit, Blocked: &c.block}
			fleet := in(Group{Members: []Node{waiting("cp-1", asControlPlane)}}, func(f *Fleet) { f.Blocked = []Node{worker} })
			wantDecision(t, Decide(request, fleet).Err, c.want)
		})
	}
}

func TestDecide_ReadsTheHistoryOnlyToPassABlock(t *testing.T) {
	decide := func(request Request, block Block) error {
		f := in(Group{Members: []Node{waiting("a")}}, func(f *Fleet) { f.Blocked = []Node{{Name: "w", Blocked: &block}} })
		return Decide(request, f).Err
	}
	t.Run("a worker cannot pass an inherited block", func(t *testing.T) {
		wantDecision(t, decide(newRequestOf("a"), Block{Commit: wanted, FailedOnWorker: older}), "will not be rolled out further")
	})
	t.Run("a past rollback of another commit is not in the way", func(t *testing.T) {
		request := newRequestOf("a")
		request.HasRun = func(commit string) bool {
			t.Errorf("the history was searched for commit %s", commit)
			return false
		}
		wantDecision(t, decide(request, Block{Commit: older, FailedOnWorker: older, Replaced: true}), "")
	})
}
