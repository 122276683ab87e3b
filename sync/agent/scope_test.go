package agent_test

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	clusterFleetFile = "apiVersion: perch/v1alpha1\nkind: Fleet\nallowUrgent: true\n" +
		"overlays: [{path: own, nodeNames: [\"n\"]}, {path: workers, nodeNames: [worker]}]\n"
	clusterFleetPath = "clusters/a/perch.yaml"
)

// newClusterSite returns a node that follows clusters/a, whose overlay uses the directory pods at the root.
func newClusterSite(t *testing.T) *site {
	s := newSite(t)
	s.Poller.Path = "clusters/a"
	s.put(clusterFleetPath, clusterFleetFile)
	s.put("clusters/a/own/kustomization.yaml", "resources: [../../../pods]\n")
	s.put("clusters/a/workers/kustomization.yaml", "resources: [proxy.yaml]\n")
	return s
}

// commitFile pushes a file, and returns the commit.
func (s *site) commitFile(name, content, trailer string) string {
	s.t.Helper()
	s.put(name, content)
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "--allow-empty", "-m", name+"\n\n"+trailer)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
	return s.git(s.tree, "rev-parse", "HEAD")
}

func (s *site) pollRevision() state.Revision {
	s.t.Helper()
	polled := s.Poller.Poll(s.t.Context())
	if polled.Err != nil {
		s.t.Fatal(polled.Err)
	}
	return polled.Revision
}

func TestAgent_IgnoresUnrelatedCommits(t *testing.T) {
	t.Run("the fleet sees neither a request nor another commit", func(t *testing.T) {
		s := newClusterSite(t)
		s.commitImage("app:1", "")
		s.sync(lifecycle.Confirmed)
		fleet := s.others()
		fleet.answers(waitFor(0))
		waiting := s.commitImage("app:2", "")
		s.sync(lifecycle.Held)
		unrelated := s.commitFile("apps/web.yaml", "1", "")
		s.sync(lifecycle.Held)
		fleet.answers(nil)
		s.sync(lifecycle.Confirmed)
		asked, _ := fleet.times()
		head := s.commitFile("clusters/a/README.md", "1", "")
		if log := s.sync(lifecycle.Unchanged); log != "" {
			t.Errorf("an unrelated commit was logged: %s", log)
		}
		for _, told := range fleet.told {
			if told.Desired.Commit != waiting || told.Newest.Commit != waiting || told.Confirmed.Commit == unrelated || told.Confirmed.Commit == head {
				t.Errorf("the fleet was told of %+v and %+v, want %s", told.Desired, told.Confirmed, waiting)
			}
		}
		if askedSince, _ := fleet.times(); askedSince != asked {
			t.Error("an unrelated commit has requested a slot")
		}
		if accepted, err := s.Store.LoadAccepted("main"); accepted.Commit != head {
			t.Errorf("accepted %s (%v), want the head, so that the branch cannot be rewound", accepted.Commit, err)
		}
	})

	t.Run("a block stays with its commit", func(t *testing.T) {
		s := newClusterSite(t)
		s.commitImage("app:1", "")
		s.sync(lifecycle.Confirmed)
		s.judge = unhealthyWith("app:bad")
		bad := s.commitImage("app:bad", "")
		s.sync(lifecycle.RolledBack)
		s.commitFile("apps/web.yaml", "1", "")
		s.Reconcile(t.Context(), agent.TriggerPoll)
		if last := s.Store.LastSync(); last.Commit != bad || strings.Contains(s.image(), "app:bad") {
			t.Errorf("the node runs %s and reports %s, want it to refuse %s", s.image(), last.Commit, bad)
		}
	})

	t.Run("priority belongs to the last change", func(t *testing.T) {
		s := newClusterSite(t)
		s.commitImage("app:1", "")
		s.commitFile("apps/web.yaml", "1", "Priority: now")
		if s.pollRevision().IgnoresWindows {
			t.Error("an unrelated commit has started a priority")
		}
		s.commitImage("app:2", "Priority: now")
		s.commitFile("apps/web.yaml", "2", "")
		if !s.pollRevision().IgnoresWindows {
			t.Error("an unrelated commit has ended a priority")
		}
	})

	t.Run("the content ID covers the overlays of all nodes and nothing else", func(t *testing.T) {
		s := newClusterSite(t)
		s.commitImage("app:1", "")
		// Overrides in users' repositories contain the ID, so it has to stay the same in every release.
		const want = "5944a1255713"
		s.commitFile("apps/web.yaml", "1", "")
		s.commitFile(clusterFleetPath, clusterFleetFile+"overrides: [{guard: KubeletNotReady, of: kubelet}]\n", "")
		if got := s.pollRevision().ContentID; got != want {
			t.Errorf("ID = %s, want %s", got, want)
		}
		commit := s.commitFile("clusters/a/workers/proxy.yaml", "1", "")
		if got := s.pollRevision(); got.ContentID == want || got.Commit != commit {
			t.Errorf("a file of another node's overlay does not count: %+v", got.Origin)
		}
	})
}

func TestAgent_KeepsOnlyTheBarriersOfItsCluster(t *testing.T) {
	const barrier = "Barrier: true"
	s := newClusterSite(t)
	s.commitImage("app:1", "")
	s.sync(lifecycle.Confirmed)
	s.commitImage("app:2", "")
	s.commitFile("clusters/b/perch.yaml", "1", barrier)
	s.commitImage("app:3", "")
	s.commitImage("app:4", barrier)
	s.sync(lifecycle.Confirmed)
	s.expectChanges("app:1", "app:3", "app:4")

	s.pushTypo()
	stuck := s.commitImage("app:5", barrier)
	s.sync(lifecycle.Failed)
	s.commitFile("apps/web.yaml", "1", "Cancel-Barrier: "+stuck)
	s.sync(lifecycle.Confirmed)
	if !strings.Contains(s.image(), "app:5") {
		t.Errorf("the node runs %s after the cancellation", s.image())
	}
}

func TestAgent_NamesAStepByItsLastChange(t *testing.T) {
	s := newClusterSite(t)
	s.commitImage("app:1", "")
	s.sync(lifecycle.Confirmed)
	s.commitImage("app:2", "")
	s.commitFile("apps/web.yaml", "1", "")
	s.commitImage("app:3", "Barrier: true")
	s.sync(lifecycle.Confirmed)
	s.expectChanges("app:1", "app:2", "app:3")
}

func TestAgent_TrustsAStepByItsContent(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	script := `ssh-keygen -q -t ed25519 -N '' -f "$0" && echo "* $(cat "$0.pub")" > "$0.allowed"`
	testutil.Run(t, "sh", "-c", script, key).Want(0)
	for name, c := range map[string]struct {
		// The step is followed by an unrelated commit, and then by a barrier line that is no trailer.
		signsStep, signsUnrelated, isUnrelatedMinimum, isTrusted bool
	}{
		"the change is signed":                {signsStep: true, isTrusted: true},
		"the unrelated commit is signed":      {signsUnrelated: true, isTrusted: true},
		"neither is signed":                   {},
		"the signed one is the minimum":       {signsUnrelated: true, isUnrelatedMinimum: true, isTrusted: true},
		"the signed one precedes the minimum": {signsStep: true, isUnrelatedMinimum: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newClusterSite(t)
			s.git(s.tree, "config", "gpg.format", "ssh")
			s.git(s.tree, "config", "user.signingkey", key)
			sign := func(signs bool) { s.git(s.tree, "config", "commit.gpgsign", strconv.FormatBool(signs)) }
			s.commitImage("app:1", "")
			s.sync(lifecycle.Confirmed)
			sign(c.signsStep)
			step := s.commitImage("app:2", "")
			sign(c.signsUnrelated)
			unrelated := s.commitFile("apps/web.yaml", "1", "")
			sign(true)
			s.commitImage("app:3", "Barrier: true\n\nMore text.")
			config := gitsrc.Config{URL: s.bare, Ref: "main", Dir: t.TempDir()}
			config.Verify = signature.New(signature.Config{Mode: signature.ModeRequired, AllowedSigners: key + ".allowed"})
			if c.isUnrelatedMinimum {
				config.MinimumCommit = unrelated
			}
			var err error
			if s.Poller.Source, err = gitsrc.New(config); err != nil {
				t.Fatal(err)
			}
			if isTaken := s.pollRevision().Commit == step; isTaken != c.isTrusted {
				t.Errorf("the node takes the step: %t, want %t", isTaken, c.isTrusted)
			}
		})
	}
}
