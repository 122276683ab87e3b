package control_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

func TestNode_RestartIgnoresAnExpiredRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, _ := site(t)
		if _, err := node.Restart("", "", false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(state.RestartRequestTimeout)
		if _, err := node.Restart("etcd", "", true); err != nil {
			t.Fatal(err)
		}
		if got := state.ReadRestartRequest(node.Dir); !got.Alone || len(got.Pods) != 1 {
			t.Errorf("the pending request is %+v, want only the new one", got)
		}
		for _, want := range []string{"run the command again to dismiss", "dismissed"} {
			if result, err := node.CancelRestart(); err != nil || !strings.Contains(result.Message, want) {
				t.Errorf("CancelRestart() = %q, %v, want %q", result.Message, err, want)
			}
		}
		_, err := node.CancelRestart()
		refused(t, err, "no restart request is pending")
	})
}
