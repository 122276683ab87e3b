//go:build e2e

package commitstatus

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/gitea"
)

const apiServerTemplate = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  containers:
  - {name: kube-apiserver, image: "registry.k8s.io/kube-apiserver:v1.%d.0", command: [kube-apiserver%s]}
`

func TestPullRequests_DeliverTheStepsOfAnUpgradeInOrder(t *testing.T) {
	const name = "perch/node/n-1"
	minor := 32
	s := newSite(t)
	s.repo.Write("o/app.yaml", fmt.Sprintf(apiServerTemplate, minor, ""))
	first := s.repo.CommitAll("Run Kubernetes")
	s.gitea.Push(s.repo)
	node := s.startAgent("n-1", s.notifications("")+"etcd: {mode: none}\n")
	s.awaitStatus(first, name, "success")

	// mergeStep merges a barrier through a pull request, while main moves on if the style allows that.
	mergeStep := func(style, subject, flags string) string {
		base := s.repo.Head()
		s.repo.Write("o/app.yaml", fmt.Sprintf(apiServerTemplate, minor, flags))
		s.repo.CommitAll(subject + "\n\nBarrier: true")
		number := s.gitea.OpenPullRequest(s.repo)
		if style != "fast-forward-only" {
			s.repo.Git("reset", "-q", "--hard", base)
			s.repo.Write("notes", subject)
			s.repo.CommitAll("Take notes")
			s.gitea.Push(s.repo)
		}
		s.gitea.MergePullRequest(s.repo, number, style)
		return s.repo.Head()
	}

	for _, style := range gitea.MergeStyles {
		s.run(style, func(t *testing.T) {
			minor++
			node.perch("hold", "--reason", "both steps are merged first").wantExit(0)
			earlier := len(node.listChanges())
			before := s.repo.Head()
			emulating := mergeStep(style, fmt.Sprintf("Upgrade to 1.%d", minor), fmt.Sprintf(", --emulated-version=1.%d", minor-1))
			final := mergeStep(style, fmt.Sprintf("Finalize 1.%d", minor), "")
			s.awaitStatus(final, name, "pending")
			s.start(s.repo.Dir, "validate", ".", "--since", before).wantExit(0, "before the barrier")
			node.perch("plan").wantExit(4, "Steps before commit "+final[:12])

			node.perch("release").wantExit(0)
			s.awaitStatus(final, name, "success")
			s.awaitStatus(emulating, name, "success")
			var emulates []bool
			for _, commit := range node.listChanges()[earlier:] {
				emulates = append(emulates, strings.Contains(s.repo.Git("show", commit+":o/app.yaml"), "--emulated-version"))
			}
			if !slices.Equal(emulates, []bool{true, false}) {
				t.Errorf("the node's changes emulate the earlier version: %v, want [true false]\n%s", emulates, s.repo.Git("log", "--graph", before+".."))
			}
		})
	}
}

// listChanges returns the commits to which the node has changed, oldest first.
func (a *agent) listChanges() (commits []string) {
	history := a.perch("history", "-o", "json")
	history.wantExit(0)
	var result struct{ Revisions []struct{ Commit string } }
	if err := json.Unmarshal([]byte(history.stdout.String()), &result); err != nil {
		a.site.t.Fatal(err)
	}
	for _, change := range slices.Backward(result.Revisions) {
		commits = append(commits, change.Commit)
	}
	return commits
}
