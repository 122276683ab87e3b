package agent_test

import (
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestAgent_RemembersThatARevisionWasSuspect(t *testing.T) {
	s := newStarvedSite(t, "etcd")
	s.wantSuspicionAfter(11*time.Minute, false)
	wantReturnAfterCommit := func(image string, want bool) {
		t.Helper()
		previous := s.Store.State().Confirmed.Digest
		s.pushPod("etcd", image, "etcd-1")
		s.sync(lifecycle.Confirmed)
		if got := s.Store.State().IsReturn(previous); got != want {
			t.Errorf("the revert of %s is a return: %t, want %t", image, got, want)
		}
	}
	wantReturnAfterCommit("a:3", false)
	wantReturnAfterCommit("a:4", true)
}
