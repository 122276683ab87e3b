package fleet

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestUnenrolledStatus_BehindABarrier(t *testing.T) {
	for name, test := range map[string]struct {
		stepDigest, newestDigest string
		want                     unenrolledStatus
	}{
		"it has the newest commit if no commit changes the node": {"same", "same", unenrolledStatus{Commit: "newest", Confirmed: "confirmed"}},
		"it has the step if the newest commit changes the node":  {"same", "other", unenrolledStatus{Commit: "step", Confirmed: "confirmed"}},
		"it has the step if the newest digest is unknown":        {"same", "", unenrolledStatus{Commit: "step", Confirmed: "confirmed"}},
		"it misses a step that changes the node":                 {"other", "same", unenrolledStatus{Commit: "confirmed", Missed: "step"}},
	} {
		t.Run(name, func(t *testing.T) {
			node := status.Node{
				Confirmed: &state.Origin{Commit: "confirmed", Digest: "same"},
				Desired:   &state.Origin{Commit: "step", Digest: test.stepDigest},
				Newest:    &state.NewestCommit{Commit: "newest", Barrier: "newest", Steps: []string{"step"}, Digest: test.newestDigest},
			}
			if got := newUnenrolledStatus(node, ""); got != test.want {
				t.Errorf("status = %+v, want %+v", got, test.want)
			}
		})
	}
}
