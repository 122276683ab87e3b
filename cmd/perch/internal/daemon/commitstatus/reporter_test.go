package commitstatus

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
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

func TestReporter_CountsListedNodesOutsideTheGroups(t *testing.T) {
	repo := gittest.New(t)
	commit := repo.Commit("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: o, nodeNames: ['*']}]\n"+
		"nodes: [{name: cp-1}, {name: cp-2}, {name: etcd-1}]\n")
	cluster := fakes.NewCluster("cp-1", "cp-2")
	join := func(name string) {
		labels := map[string]any{fleet.LabelGroup: "all", fleet.LabelCommit: commit}
		cluster.Patch(fakes.NodesPath+"/"+name, map[string]any{"metadata": map[string]any{"labels": labels}})
	}
	config := &fleet.Config{Access: apiclient.Access{Transport: handlerTransport{cluster}, Namespace: "perch-system"}}
	r := &Reporter{options: Options{Cluster: config}, log: logrus.New()}
	expect := func(state State, description string) {
		t.Helper()
		o := observation{history: openHistory(repo.Dir, "")}
		o.fleet = r.readFleet(t.Context(), fleet.Member{}, o.history.readFleetFile(commit, ""))
		if got := NewStatus(o.judgeCommit(t.Context(), commit)); got.State != state || got.Description != description {
			t.Errorf("got %+v, want %s: %s", got, state, description)
		}
	}

	join("cp-1")
	expect(Pending, "1 of 2 nodes; in no rollout group: cp-2")
	join("cp-2")
	expect(Success, "2 of 2 nodes; not counted: etcd-1")
}

type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequestWithContext(request.Context(), request.Method, request.URL.String(), request.Body))
	return response.Result(), nil
}
