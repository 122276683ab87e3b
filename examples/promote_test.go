package examples

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const (
	sharedComponent = "components/hardening/kustomization.yaml"
	barrier         = "\n\nBarrier: true"
)

// newMonorepo returns the example with a third cluster, edge. Both production and edge have received every commit.
func newMonorepo(t *testing.T) *gittest.Repo {
	t.Helper()
	origin := gittest.New(t)
	for dir, source := range map[string]string{".": "monorepo", "control-planes/edge": "monorepo/control-planes/production"} {
		if err := os.CopyFS(filepath.Join(origin.Dir, dir), os.DirFS(source)); err != nil {
			t.Fatal(err)
		}
	}
	origin.CommitAll("Add the clusters")
	markPromoted(origin)
	return origin
}

func markPromoted(origin *gittest.Repo) {
	origin.Git("branch", "-f", "production")
	origin.Git("branch", "-f", "edge")
}

func changeComponent(origin *gittest.Repo, trailer string) string {
	origin.Edit(sharedComponent, "--profiling=false", "--v=2")
	return origin.CommitAll("Change a shared component" + trailer)
}

// cloneForJob returns a runner for a new clone, as a job has it.
func cloneForJob(t *testing.T, origin *gittest.Repo, cloneFlags []string, env ...string) testutil.Runner {
	t.Helper()
	dir := t.TempDir()
	origin.Git(append([]string{"clone", "-q", "file://" + origin.Dir, dir}, cloneFlags...)...)
	return testutil.In(t, dir, append(env, testutil.Path(filepath.Dir(findPerch(t))))...)
}

// selectClusters runs the step of the GitHub workflow that selects the clusters, and returns its output.
func selectClusters(t *testing.T, origin *gittest.Repo, event string, cloneFlags ...string) string {
	t.Helper()
	var workflow struct {
		Jobs map[string]struct {
			Steps []struct {
				ID  string `json:"id"`
				Run string `json:"run"`
			} `json:"steps"`
		} `json:"jobs"`
	}
	data, err := os.ReadFile("ci/github-promote.yaml")
	if err == nil {
		err = yaml.Unmarshal(data, &workflow)
	}
	if err != nil {
		t.Fatal(err)
	}
	output := filepath.Join(t.TempDir(), "output")
	job := cloneForJob(t, origin, cloneFlags,
		"CLUSTERS=production edge", "GITHUB_EVENT_NAME="+event, "GITHUB_SHA="+origin.Head(), "GITHUB_OUTPUT="+output)
	for _, step := range workflow.Jobs["select"].Steps {
		if step.ID == "select" {
			job.Run("bash", "-e", "-c", step.Run).Want(0)
		}
	}
	if data, err = os.ReadFile(output); err != nil {
		t.Fatal(err)
	}
	return strings.TrimPrefix(strings.TrimSpace(string(data)), "clusters=")
}

func TestPromotion_SelectsTheClustersThatNeedAnApproval(t *testing.T) {
	const none, both, edge = `[]`, `["production","edge"]`, `["edge"]`
	tests := map[string]struct {
		prepare func(*gittest.Repo)
		want    string
	}{
		"an application and its revert": {func(r *gittest.Repo) { r.Commit("apps/web/a", "1"); r.Revert() }, none},
		"a file that no cluster reads":  {func(r *gittest.Repo) { r.Commit("control-planes/edge/README.md", "1") }, none},
		"a shared component":            {func(r *gittest.Repo) { changeComponent(r, "") }, both},
		"a change and its revert":       {func(r *gittest.Repo) { changeComponent(r, ""); r.Revert() }, none},
		"a barrier and its revert":      {func(r *gittest.Repo) { changeComponent(r, barrier); r.Revert() }, both},
		"a barrier that was promoted":   {func(r *gittest.Repo) { changeComponent(r, barrier); markPromoted(r) }, none},
		"a missing branch":              {func(r *gittest.Repo) { r.Git("branch", "-D", "edge") }, edge},
		"a change that one cluster has received": {func(r *gittest.Repo) {
			changeComponent(r, "")
			r.Git("branch", "-f", "production")
		}, edge},
		"a change to staging": {func(r *gittest.Repo) {
			r.Edit("control-planes/staging/base/etcd.yaml", "hostNetwork: true", "hostNetwork: true\n  enableServiceLinks: false")
			r.CommitAll("Change staging")
		}, none},
		"a change to a fleet file that restarts no Pod": {func(r *gittest.Repo) {
			r.Edit("control-planes/edge/perch.yaml", "kind: Fleet\n", "kind: Fleet\n# A comment.\n")
			r.CommitAll("Add a comment")
		}, edge},
		"an invalid component": {func(r *gittest.Repo) { r.Commit(sharedComponent, "[") }, both},
		"a removed cluster": {func(r *gittest.Repo) {
			r.Git("rm", "-rq", "control-planes/edge")
			r.CommitAll("Remove a cluster")
		}, edge},
		"a change, a barrier of another team, and the revert": {func(r *gittest.Repo) {
			change := changeComponent(r, "")
			r.Write("apps/web/a", "1")
			r.CommitAll("Change an application" + barrier)
			r.Git("revert", "--no-edit", change)
		}, both},
		"a barrier and its revert on a merged branch": {func(r *gittest.Repo) {
			r.Git("checkout", "-q", "-b", "topic")
			changeComponent(r, barrier)
			r.Revert()
			r.Git("checkout", "-q", "main")
			r.Git("merge", "-q", "--no-ff", "-m", "Merge", "topic")
		}, both},
		"the cancellation of a promoted barrier": {func(r *gittest.Repo) {
			hash := changeComponent(r, barrier)
			markPromoted(r)
			r.Git("commit", "-q", "--allow-empty", "-m", "Cancel it\n\nCancel-Barrier: "+hash)
		}, both},
		"a branch with a commit of its own": {func(r *gittest.Repo) {
			r.Git("checkout", "-q", "edge")
			r.Commit("apps/web/a", "1")
			r.Git("checkout", "-q", "main")
		}, edge},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			origin := newMonorepo(t)
			test.prepare(origin)
			// This push has canceled the pending runs of the earlier ones.
			origin.Commit("apps/web/notes.txt", "1")
			branches := origin.Git("for-each-ref")
			if got := selectClusters(t, origin, "push"); got != test.want {
				t.Errorf("clusters = %s, want %s", got, test.want)
			}
			if origin.Git("for-each-ref") != branches {
				t.Error("a branch has moved without an approval")
			}
		})
	}
	t.Run("a shallow clone hides no barrier", func(t *testing.T) {
		origin := newMonorepo(t)
		changeComponent(origin, barrier)
		origin.Revert()
		if got := selectClusters(t, origin, "push", "--depth=1"); got != both {
			t.Errorf("clusters = %s, want %s", got, both)
		}
	})
	t.Run("a run by hand selects every cluster", func(t *testing.T) {
		origin := newMonorepo(t)
		for event, want := range map[string]string{"push": none, "workflow_dispatch": both} {
			if got := selectClusters(t, origin, event); got != want {
				t.Errorf("%s: clusters = %s, want %s", event, got, want)
			}
		}
	})
}

func TestPromotion_ChecksItsArguments(t *testing.T) {
	origin := newMonorepo(t)
	origin.Git("mv", "control-planes", "planes")
	origin.CommitAll("Move the clusters")
	markPromoted(origin)
	job := cloneForJob(t, origin, nil, "CLUSTERS_DIR=planes")
	job.Script(`echo "[$(./promote.sh --pending HEAD production edge)]"`).Want(0, "[]")
	job.Script("./promote.sh --pending HEAD").Want(2, "Usage")
	job.Script("./promote.sh HEAD production edge").Want(2, "Usage")
	for _, cluster := range []string{"egde", "staging", "''"} {
		job.Script("./promote.sh HEAD "+cluster).Want(1, "Nothing was promoted")
	}
}
