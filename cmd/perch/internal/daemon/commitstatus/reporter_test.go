package commitstatus

import (
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestReporter_RevisesASuccessDuringARegression(t *testing.T) {
	server := newGitLabServer(t)
	target := notify.Config{Format: notify.GitLab, URL: server.URL + "/gitlab/api/v4/projects/platform%2Ffleet"}
	r := NewReporters([]notify.Config{target}, Options{Node: "cp-1", Dir: t.TempDir(), Log: logrus.New(), OnResult: func(string) {}})[0]
	r.publisher.Client.Token = "token"
	revision := &state.Origin{Commit: testCommit, Digest: "digest"}
	node := status.Node{Name: "cp-1", State: lifecycle.PhaseConfirmed, Confirmed: revision, Desired: revision, Newest: &state.NewestCommit{Commit: testCommit}}
	regression := &state.Regression{Commit: testCommit, Digest: "digest", Pod: "kube-system/web", Reason: "it crashes"}

	for _, step := range []struct {
		regression *state.Regression
		want       State
	}{{nil, Success}, {regression, Failure}, {nil, Success}} {
		node.Regression = step.regression
		r.Observe(node)
		if _, err := r.updateStatuses(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := r.publisher.Client.read(t.Context(), testCommit); err != nil || got.State != step.want {
			t.Fatalf("with the regression %+v, the status is %+v, %v, want %s", step.regression, got.Status, err, step.want)
		}
	}
}

func TestReporter_RevisesASuccessAfterALateRollback(t *testing.T) {
	server := newGitLabServer(t)
	target := notify.Config{Format: notify.GitLab, URL: server.URL + "/gitlab/api/v4/projects/platform%2Ffleet"}
	r := NewReporters([]notify.Config{target}, Options{Node: "cp-1", Dir: t.TempDir(), Log: logrus.New(), OnResult: func(string) {}})[0]
	r.publisher.Client.Token = "token"
	revision := &state.Origin{Commit: testCommit, Digest: "digest"}
	confirmed := status.Node{Name: "cp-1", State: lifecycle.PhaseConfirmed, Confirmed: revision, Desired: revision, Newest: &state.NewestCommit{Commit: testCommit}}
	rolledBack := confirmed
	rolledBack.Confirmed = &state.Origin{Commit: "earlier", Digest: "earlier"}
	rolledBack.Rejected = []status.Rejection{{Commit: testCommit, Digest: "digest", Reason: "it crashes", Time: state.Now(), Check: state.CheckLate}}

	for _, step := range []struct {
		node status.Node
		want State
	}{{confirmed, Success}, {rolledBack, Failure}, {confirmed, Success}} {
		r.Observe(step.node)
		if _, err := r.updateStatuses(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := r.publisher.Client.read(t.Context(), testCommit); err != nil || got.State != step.want {
			t.Fatalf("the status is %+v, %v, want %s", got.Status, err, step.want)
		}
	}
}
