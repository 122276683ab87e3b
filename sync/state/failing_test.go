package state

import (
	"slices"
	"testing"
	"time"
)

// newSuspectState returns a node that has confirmed the revisions a, b and c a day apart, and a Pod that has failed since b.
func newSuspectState() (State, []FailingPod) {
	var s State
	failing := []FailingPod{{Pod: "web", Update: 2, LastSeen: 3}}
	for i, digest := range []string{"a", "b", "c"} {
		s.AddUpdate(Update{Tick: Tick(i + 1), Digest: digest, Commit: "commit-" + digest, ConfirmedAt: time.Unix(0, 0).AddDate(0, 0, i)}, failing)
		s.Confirmed = &Origin{Digest: digest, Commit: "commit-" + digest}
	}
	return s, failing
}

func TestState_LaterUpdateInheritsASuspicion(t *testing.T) {
	s, failing := newSuspectState()
	if got := s.FindRegression(failing); got == nil || got.Digest != "c" || got.Commit != "commit-b" || got.IsPending {
		t.Errorf("got %+v, want revision c to be suspect since commit b", got)
	}
	failing[0].LastSeen = 2
	if got := s.FindRegression(failing); got == nil || !got.IsPending {
		t.Errorf("before the Pod has failed with revision c, got %+v, want a pending regression", got)
	}
	s.Confirmed = &Origin{Digest: "adopted"}
	if s.FindRegression(failing) == nil {
		t.Error("a commit that changes no manifest has ended the suspicion")
	}
	if s.Retry("adopted", time.Time{}); s.FindRegression(failing) != nil {
		t.Error("a retry has not ended the suspicion")
	}
}

func TestState_RollbackBlocksSuspectRevisions(t *testing.T) {
	for name, test := range map[string]struct {
		target               string
		isHealthy, isSuspect bool
		want                 []string
	}{
		"to before the failure":           {target: "a", want: []string{"b", "c"}},
		"to the revision that brought it": {target: "b", want: []string{"c"}, isSuspect: true},
		"to the confirmed revision":       {target: "c", isSuspect: true},
		"without a failure":               {target: "a", isHealthy: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, failing := newSuspectState()
			if test.isHealthy {
				failing = nil
			}
			s.UndoUpdates(test.target, failing, time.Unix(1, 0))
			s.Confirmed = &Origin{Digest: test.target}
			var blocked []string
			for _, rejection := range s.Rejected {
				blocked = append(blocked, rejection.Digest)
			}
			if isSuspect := s.FindRegression(failing) != nil; !slices.Equal(blocked, test.want) || isSuspect != test.isSuspect {
				t.Errorf("got the blocks %v and the suspicion %v, want %v and %v", blocked, isSuspect, test.want, test.isSuspect)
			}
		})
	}
}
