package control_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestNode_RestartRefusesToMergeAloneWithOtherPods(t *testing.T) {
	node, _ := site(t)
	if _, err := node.Restart("", "", false); err != nil {
		t.Fatal(err)
	}
	pending := state.ReadRestartRequest(node.Dir)

	_, err := node.Restart("etcd", "", true)
	refused(t, err, "--alone", "perch restart --cancel")
	if got := state.ReadRestartRequest(node.Dir); !got.Equal(*pending) {
		t.Errorf("the pending request became %+v", got)
	}

	if _, err := node.CancelRestart(); err != nil {
		t.Fatal(err)
	}
	if _, err := node.Restart("etcd", "", true); err != nil {
		t.Errorf("after the cancellation: %v", err)
	}
}
