package review

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const barrier = "\n\nBarrier: true"

// etcdRepo is a repository whose only Pod is etcd.
type etcdRepo struct{ *gittest.Repo }

// newEtcdRepo returns a repository on a branch of main, which runs etcd 3.5.21.
func newEtcdRepo(t *testing.T) etcdRepo {
	r := etcdRepo{gittest.New(t)}
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\nnodes: [{name: cp-1}]\n")
	r.Write("a/kustomization.yaml", "resources: [pod.yaml]\n")
	r.commit("3.5.21", "Run etcd")
	r.Git("checkout", "-q", "-b", "change")
	return r
}

func (r etcdRepo) commit(version, message string) string {
	r.Write("a/pod.yaml", newPod("etcd", version))
	return r.CommitAll(message)
}

// advanceMain adds a commit to main that the branch lacks.
func (r etcdRepo) advanceMain() {
	r.Git("checkout", "-q", "main")
	r.commit("3.5.22", "Patch etcd")
	r.Git("checkout", "-q", "change")
}

func (r etcdRepo) review(t *testing.T, wantSteps ...string) Report {
	t.Helper()
	report, err := reviewSince(t, r.Dir, "main", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(report.Steps, wantSteps, func(step Step, commit string) bool { return step.Commit == commit }) {
		t.Errorf("steps = %+v, want %v", report.Steps, wantSteps)
	}
	return report
}

func TestEngine_ReviewsSteps(t *testing.T) {
	t.Run("it accepts hops whose sum would be refused", func(t *testing.T) {
		r := newEtcdRepo(t)
		step := r.commit("3.5.26", "Patch etcd"+barrier)
		r.commit("3.6.16", "Upgrade etcd"+barrier)
		report := r.review(t, step)
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Irreversible, "3.6")
		expectFinding(t, report.Warnings, "squashing these commits would merge their steps")
	})

	t.Run("it refuses a hop, and advises a cancellation instead of an override", func(t *testing.T) {
		r := newEtcdRepo(t)
		step := r.commit("3.6.16", "Upgrade etcd")
		later := r.commit("3.5.26", "Patch etcd instead"+barrier)
		report := r.review(t, step)
		expectFinding(t, report.Refusals, "Cancel-Barrier: "+later[:12])
		if text := describeFindings(report.Refusals); strings.Contains(text, "add this override") {
			t.Errorf("the refusals advise an override:\n%s", text)
		}
	})

	t.Run("the overrides of the newest commit apply to a step", func(t *testing.T) {
		r := newEtcdRepo(t)
		step := r.commit("3.6.15", "Upgrade etcd")
		r.commit("3.6.16", "Patch etcd"+barrier)
		objection := r.review(t, step).Refusals[0].Objection
		r.Edit("perch.yaml", "nodes:", "overrides: [{guard: "+objection.Rule.Name+", of: \""+objection.Of+"\"}]\nnodes:")
		report := r.review(t, step)
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Overridden, "an override suppresses")
	})

	t.Run("it refuses a step that does not render until its barrier is canceled", func(t *testing.T) {
		r := newEtcdRepo(t)
		step := r.commit(`"`, "Break etcd")
		later := r.commit("3.5.26", "Repair etcd"+barrier)
		expectFinding(t, r.review(t, step).Refusals, "at "+step[:12])

		r.commit("3.5.27", "Skip the step\n\nCancel-Barrier: "+later)
		report := r.review(t)
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Warnings, "the step "+step[:12]+" (Break etcd) is not run on its own")
	})

	t.Run("it names the step that a cancellation of an earlier barrier merges", func(t *testing.T) {
		r := newEtcdRepo(t)
		step := r.commit("3.5.22", "First")
		later := r.commit("3.5.23", "Second"+barrier)
		r.Git("branch", "-f", "main")
		r.commit("3.5.24", "Third\n\nCancel-Barrier: "+later[:12])
		expectFinding(t, r.review(t).Warnings, "the step "+step[:12]+" (First) is not run on its own, but together with the barrier "+later[:12])
	})

	t.Run("it refuses squashed steps", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.5.26", "Two steps\n\n* One"+barrier+"\n\n* Two"+barrier)
		expectFinding(t, r.review(t).Refusals, "keep one commit for each step")
	})

	t.Run("it refuses a step that lacks a commit of the target branch", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.5.25", "First")
		r.commit("3.5.26", "Second"+barrier)
		r.advanceMain()
		expectFinding(t, r.review(t).Refusals, "rebase the branch")
	})

	t.Run("steps that are reverted and repeated need no rebase", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.5.26", "Patch etcd")
		first := r.commit("3.5.27", "Patch etcd again"+barrier)
		second := r.commit("3.6.16", "Upgrade etcd"+barrier)
		r.advanceMain()
		r.Git("merge", "-q", "-s", "ours", "-m", "Merge the hotfix", "main")
		expectFinding(t, r.review(t).Refusals, "revert the barriers, and commit each change again")

		r.Git("revert", "--no-edit", second, first)
		reverted := r.Head()
		r.Git("cherry-pick", first, second)
		expectFinding(t, r.review(t, reverted, r.Git("rev-parse", "HEAD~1")).Refusals, "")
	})

	t.Run("a single barrier may be behind the target branch", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.5.26", "Patch etcd"+barrier)
		r.advanceMain()
		expectFinding(t, r.review(t).Refusals, "")
	})

	t.Run("reverted steps are not checked", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.6.15", "Upgrade etcd"+barrier)
		r.commit("3.6.16", "Patch etcd"+barrier)
		r.commit("3.5.21", "Back out")
		report := r.review(t)
		expectFinding(t, slices.Concat(report.Refusals, report.Irreversible), "")
	})

	t.Run("a shallow clone warns that barriers are not checked", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.5.25", "First")
		r.commit("3.5.26", "Second"+barrier)
		clone := etcdRepo{gittest.New(t)}
		clone.Git("fetch", "-q", "--depth=1", "--update-head-ok", "file://"+r.Dir, "main:main", "change:change")
		clone.Git("checkout", "-q", "-f", "change")
		expectFinding(t, clone.review(t).Warnings, "git fetch --unshallow")
	})
}
