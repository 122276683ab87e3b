package fleetcmd

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

func TestStatus_NamesOnlyPushedCommitsOfItsCluster(t *testing.T) {
	r := gittest.New(t)
	r.Write("prod/perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeSelector: {}}]\n")
	r.Write("prod/base/kustomization.yaml", "resources: [pod.yaml]\n")
	first := r.Commit("prod/base/pod.yaml", "# 1")
	second := r.Commit("prod/base/pod.yaml", "# 2")
	unrelated := r.Commit("apps/web.yaml", "# 3")
	r.Git("update-ref", "refs/remotes/origin/main", unrelated)
	unpushed := r.Commit("prod/base/pod.yaml", "# 4")
	t.Chdir(r.Dir)

	for name, c := range map[string]struct{ path, follows, fetched, want string }{
		"a newer commit":                 {"", "main", second, unrelated},
		"a fetched commit":               {"", "main", unrelated, ""},
		"an outdated origin":             {"", "main", unpushed, ""},
		"a tag":                          {"", "tag v1", first, ""},
		"a commit for another directory": {"prod", "main", second, ""},
		"a change before such a commit":  {"prod", "main", first, second},
	} {
		member := fleet.Member{Node: rule.Node{Name: "cp-1", Ready: true, Group: "default", DesiredCommit: c.fetched}}
		member.Path = c.path
		member.Overview.Follows = c.follows
		if got := newStatus(t.Context(), fleet.Fleet{Members: []fleet.Member{member}}).Unfetched; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestWaiter_NamesTheBranchThatLacksTheCommit(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("pod.yaml", "# 1")
	second := r.Commit("pod.yaml", "# 2")
	pushed := r.Commit("pod.yaml", "# 3")
	r.Git("update-ref", "refs/remotes/origin/main", pushed)
	unpushed := r.Commit("pod.yaml", "# 4")
	t.Chdir(r.Dir)

	for name, c := range map[string]struct{ awaited, follows, fetched, want string }{
		"an unpushed commit": {unpushed, "main", first, "origin/main"},
		"the branch's head":  {pushed, "main", first, ""},
		"an earlier commit":  {second, "main", first, ""},
		"an outdated clone":  {unpushed, "main", unpushed, ""},
		"a tag":              {unpushed, "tag v1", first, ""},
	} {
		member := fleet.Member{Node: rule.Node{Name: "cp-1", Ready: true, Group: "default", Commit: first, DesiredCommit: c.fetched}}
		member.Overview.Follows = c.follows
		var stderr strings.Builder
		w := waiter{clone: findClone(), commit: c.awaited, stderr: &stderr}
		w.judgeFleet(t.Context(), fleet.Fleet{Members: []fleet.Member{member}}, c.awaited)
		if got := stderr.String(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
