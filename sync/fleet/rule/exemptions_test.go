package rule

import "testing"

func TestCheckBlocked_ExemptsOnlyWhatItNames(t *testing.T) {
	blocking := func(name string, block Block) Node {
		return Node{Name: name, Ready: true, Group: "cp", IsControlPlane: true, DesiredCommit: block.Commit, Blocked: &block}
	}
	unevaluated := blocking("cp-2", Block{Commit: older, Digest: "bad", Until: noon})
	for name, test := range map[string]struct {
		request Request
		nodes   []Node
		want    string
	}{
		"the block of a former worker counts": {
			Request{HasRun: func(string) bool { return true }}, []Node{blocking("cp-2", Block{Commit: wanted, FailedOnWorker: older})}, "will not be rolled out further",
		},
		"a retry waits for a node where another commit has failed": {Request{IsRetry: true}, []Node{unevaluated}, "to be evaluated by node cp-2"},
		"a fix does not": {Request{IsFix: true}, []Node{unevaluated}, ""},
		"a later wait does not hide a rollback": {
			nodes: []Node{blocking("cp-3", Block{Commit: wanted, Until: noon}), unevaluated}, want: "rolled back on node cp-3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			test.request.Commit = wanted
			wantDecision(t, checkBlocked(test.request, &Fleet{Blocked: test.nodes}, nil), test.want)
		})
	}
}

func TestCheckExclusiveChanges_DelaysOnlyTheSameKind(t *testing.T) {
	for name, test := range map[string]struct {
		changesEtcd bool
		slot        Slot
		want        string
	}{
		"two changes of etcd":            {true, Slot{Holder: "cp-2", ChangesEtcd: true}, "also changing etcd"},
		"the slot has been released":     {true, Slot{ChangesEtcd: true}, ""},
		"only this node changes etcd":    {true, Slot{Holder: "cp-2"}, ""},
		"only the holder changes etcd":   {false, Slot{Holder: "cp-2", ChangesEtcd: true}, ""},
		"only the holder tries it again": {false, Slot{Holder: "cp-2", IsRetry: true, Commit: wanted}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			request := newRequestOf("cp-1")
			request.ChangesEtcd = test.changesEtcd
			wantDecision(t, checkExclusiveChanges(request, &Fleet{Slots: []Slot{test.slot}}, nil), test.want)
		})
	}
}
