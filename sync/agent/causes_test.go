package agent_test

import (
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// causeSite makes local commits, and pushes them only when the node is to sync.
type causeSite struct {
	*site
	edits, renders int
}

// newCauseSite returns a node that runs the image app:0.
func newCauseSite(s *site) *causeSite {
	c := &causeSite{site: s}
	s.Poller.Render = func(ctx context.Context, tree fs.FS, overlays []string, node string, vars nodeselect.Vars) (render.Manifests, error) {
		c.renders++
		return render.OverlaysWithVariables(ctx, tree, overlays, node, vars)
	}
	c.setImage("app:0", "first")
	c.apply(lifecycle.Confirmed)
	return c
}

func (c *causeSite) commit(file, content, subject string) {
	c.put(file, content)
	c.git(c.tree, "add", "-A")
	c.git(c.tree, "commit", "-q", "-m", subject, "--author", "Author of "+subject+" <a@example.com>")
}

func (c *causeSite) setImage(image, subject string) {
	c.commit("pods/etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\n"+
		"spec: {containers: [{name: etcd, image: \""+image+"\"}]}\n", subject)
}

func (c *causeSite) addLabel() {
	c.commit("pods/kustomization.yaml", "resources: [etcd.yaml]\nlabels: [{pairs: {a: b}}]\n", "label")
}

func (c *causeSite) editReadme(times int) {
	for range times {
		c.edits++
		c.commit("README.md", strconv.Itoa(c.edits), "readme")
	}
}

// merge runs one function on a new branch and another on the current one, and merges the former.
func (c *causeSite) merge(onBranch, onTarget func()) {
	c.git(c.tree, "checkout", "-q", "-b", "topic")
	onBranch()
	c.git(c.tree, "checkout", "-q", "-")
	onTarget()
	c.git(c.tree, "merge", "-q", "--no-ff", "-m", "merge", "topic")
}

func (c *causeSite) apply(want lifecycle.Outcome) state.Record {
	c.t.Helper()
	c.git(c.tree, "push", "-q", "origin", "HEAD:main")
	c.sync(want)
	records := c.Store.State().Records
	return records[len(records)-1]
}

// wantCauses compares the subjects of the causes. An uncertain one ends with "?", and "range" stands for incomplete causes.
func wantCauses(t *testing.T, causes state.Causes, want string) {
	t.Helper()
	got := lists.Map(causes.Commits, func(c state.Cause) string {
		if c.IsUncertain {
			return c.Subject + "?"
		}
		return c.Subject
	})
	if causes.IsIncomplete {
		got = append(got, "range")
	}
	if !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("the causes are %q, want %q", got, want)
	}
}

func TestAgent_RecordsTheCommitsThatChangeItsPods(t *testing.T) {
	change := func(c *causeSite) func() { return func() { c.setImage("app:1", "change") } }
	for name, test := range map[string]struct {
		commit func(c *causeSite)
		want   string
	}{
		"the newest commit is the only cause": {func(c *causeSite) { c.editReadme(1); change(c)() }, ""},
		"edits of the README follow":          {func(c *causeSite) { change(c)(); c.editReadme(6) }, "change"},
		"two changes":                         {func(c *causeSite) { change(c)(); c.editReadme(1); c.addLabel() }, "label change"},
		"a comment follows": {func(c *causeSite) {
			change(c)()
			c.commit("pods/kustomization.yaml", "resources: [etcd.yaml] # A comment.\n", "comment")
		}, "change"},
		"a later change was reverted": {func(c *causeSite) {
			change(c)()
			c.editReadme(1)
			c.setImage("app:2", "mistake")
			c.setImage("app:1", "revert")
		}, "change"},
		"an earlier change was reverted": {func(c *causeSite) {
			c.setImage("app:2", "mistake")
			c.editReadme(1)
			c.setImage("app:0", "revert")
			change(c)()
		}, ""},
		"a pull request":             {func(c *causeSite) { c.merge(change(c), func() {}) }, "change"},
		"a git pull after an edit":   {func(c *causeSite) { c.merge(change(c), func() { c.editReadme(1) }) }, "change"},
		"a merged edit":              {func(c *causeSite) { c.merge(func() { c.editReadme(1) }, change(c)) }, "change"},
		"both sides change the Pods": {func(c *causeSite) { c.merge(change(c), c.addLabel) }, "change label"},
		"a branch that predates the node's commit": {func(c *causeSite) {
			c.merge(change(c), func() { c.addLabel(); c.apply(lifecycle.Confirmed) })
		}, "change"},
		"a branch starts between two changes": {func(c *causeSite) {
			change(c)()
			c.merge(c.addLabel, func() { c.setImage("app:2", "second") })
		}, "label second change"},
		"a branch starts at a change that was reverted": {func(c *causeSite) {
			c.setImage("app:2", "mistake")
			c.merge(c.addLabel, func() { c.setImage("app:0", "revert") })
		}, "label"},
		"a branch reverts the change at which it starts": {func(c *causeSite) {
			c.setImage("app:2", "mistake")
			c.merge(func() { c.setImage("app:0", "revert") }, c.addLabel)
		}, "label"},
		"the merge itself changes the Pods": {func(c *causeSite) {
			c.merge(func() { c.editReadme(1) }, func() {})
			c.put("pods/kustomization.yaml", "resources: [etcd.yaml]\nlabels: [{pairs: {a: b}}]\n")
			c.git(c.tree, "commit", "-qa", "--amend", "--no-edit", "--author", "Author of merge <a@example.com>")
		}, "merge range"},
		"a commit does not render": {func(c *causeSite) {
			c.addLabel()
			c.setImage(`app:1", typo: "`, "typo")
			change(c)()
		}, "change? typo? label range"},
		"too many causes": {func(c *causeSite) {
			for i := range 6 {
				c.setImage("app:1"+strconv.Itoa(i), strconv.Itoa(i))
			}
		}, "5 4 3 2 1 range"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCauseSite(newSite(t))
			test.commit(c)
			record := c.apply(lifecycle.Confirmed)
			wantCauses(t, record.Causes, test.want)
			if head := c.git(c.tree, "rev-parse", "HEAD"); record.Commit != head {
				t.Errorf("the record is of commit %s, want %s", record.Commit, head)
			}
			for _, cause := range record.Causes.Commits {
				if want := "Author of " + cause.Subject + " <a@example.com>"; cause.Author != want {
					t.Errorf("the author is %q, want %q", cause.Author, want)
				}
			}
		})
	}
}

func TestAgent_RecordsTheCausesOfARollback(t *testing.T) {
	c := newCauseSite(newSite(t))
	c.judge = unhealthyWith("app:1")
	c.setImage("app:1", "change")
	c.editReadme(1)
	wantCauses(t, c.apply(lifecycle.RolledBack).Causes, "change")
}

func TestPoller_LimitsTheSearchForCauses(t *testing.T) {
	t.Run("a single commit needs no further render", func(t *testing.T) {
		c := newCauseSite(newSite(t))
		c.setImage("app:1", "change")
		if c.apply(lifecycle.Confirmed); c.renders != 2 {
			t.Errorf("two commits took %d renders", c.renders)
		}
	})
	t.Run("a long search ends with the range, and is not repeated", func(t *testing.T) {
		c := newCauseSite(newSite(t))
		base := c.git(c.tree, "rev-parse", "HEAD")
		c.setImage("app:1", "change")
		c.editReadme(22)
		c.git(c.tree, "push", "-q", "origin", "HEAD:main")
		c.pollRevision()
		revision := c.pollRevision()
		wantCauses(t, revision.Causes, "readme? readme? change? range")
		if revision.Causes.Base != base || revision.Causes.Head != revision.Commit || c.renders != 22 {
			t.Errorf("got %+v after %d renders, want the range from %s after 22", revision.Causes, c.renders, base)
		}
	})
	t.Run("the commits of other clusters are not rendered", func(t *testing.T) {
		c := newCauseSite(newClusterSite(t))
		c.setImage("app:1", "change")
		c.editReadme(3)
		c.commit("clusters/a/workers/proxy.yaml", "", "worker")
		wantCauses(t, c.apply(lifecycle.Confirmed).Causes, "change")
		if c.renders != 3 {
			t.Errorf("three versions of the files took %d renders", c.renders)
		}
	})
}

func TestPoller_RendersNoUnsignedCommitToFindACause(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	testutil.Run(t, "sh", "-c", `ssh-keygen -q -t ed25519 -N '' -f "$0" && echo "* $(cat "$0.pub")" > "$0.allowed"`, key).Want(0)
	for isSigned, want := range map[bool]string{true: "change", false: "merge readme? change? range"} {
		t.Run("the branch is signed: "+strconv.FormatBool(isSigned), func(t *testing.T) {
			s := newSite(t)
			sign := func(signs bool) { s.git(s.tree, "config", "commit.gpgsign", strconv.FormatBool(signs)) }
			s.git(s.tree, "config", "gpg.format", "ssh")
			s.git(s.tree, "config", "user.signingkey", key)
			sign(true)
			config := gitsrc.Config{URL: s.bare, Ref: "main", Dir: t.TempDir()}
			config.Verify = signature.New(signature.Config{Mode: signature.ModeRequired, AllowedSigners: key + ".allowed"})
			var err error
			if s.Poller.Source, err = gitsrc.New(config); err != nil {
				t.Fatal(err)
			}
			c := newCauseSite(s)
			c.merge(func() { sign(isSigned); c.setImage("app:1", "change"); c.editReadme(1) }, func() { sign(true) })
			wantCauses(t, c.apply(lifecycle.Confirmed).Causes, want)
			if !isSigned && c.renders != 2 {
				t.Errorf("two signed commits took %d renders", c.renders)
			}
		})
	}
}
