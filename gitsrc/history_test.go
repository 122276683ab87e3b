package gitsrc_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// wantRefusal checks that an error is a refusal for this reason.
func wantRefusal(t *testing.T, err error, reason string) {
	t.Helper()
	var refusal *gitsrc.Refusal
	if !errors.As(err, &refusal) || refusal.Reason != reason {
		t.Errorf("the reason is not %s: %v", reason, err)
	}
}

func TestABranchGoesForwardOnly(t *testing.T) {
	for name, place := range transports {
		t.Run("over "+name, func(t *testing.T) {
			r := gittest.New(t)
			first := r.Commit("a.yaml", "one\n")
			second := r.Commit("a.yaml", "two\n")
			url, change := place(t, r)
			s, cfg := source(t, url, change)
			accepted := fetch(t, s).Accepted
			if accepted.Commit != second {
				t.Fatalf("accepted is %+v", accepted)
			}

			r.Git("reset", "-q", "--hard", first)
			wantRefusal(t, refusedAfter(t, s, accepted, "main was reset to an ancestor", second, "nothing was changed", "merge -s ours"), gitsrc.ReasonRewind)
			if err := os.RemoveAll(cfg.Dir); err != nil { // without the cache nobody knows that it is older, but not that it descends either
				t.Fatal(err)
			}
			wantRefusal(t, refusedAfter(t, s, accepted), gitsrc.ReasonDiverged)

			forced := r.Commit("a.yaml", "another history\n")
			wantRefusal(t, refusedAfter(t, s, accepted, "has diverged", "only if they hold no secret", forced[:12], second), gitsrc.ReasonDiverged)
			r.Git("checkout", "-q", "--orphan", "fresh")
			r.Commit("a.yaml", "no common history\n")
			r.Git("branch", "-f", "main", "HEAD")
			wantRefusal(t, refusedAfter(t, s, accepted), gitsrc.ReasonDiverged)

			r.Git("checkout", "-q", "main")
			r.Git("reset", "-q", "--hard", forced)
			r.Git("merge", "-q", "-s", "ours", "-m", "As the message says", second)
			merged := r.Git("rev-parse", "HEAD")
			wantCommit(t, fetchAfter(t, s, accepted), merged)
		})
	}
}

func TestHistoryMayBeLetPass(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("a.yaml", "one\n")
	r.Commit("a.yaml", "two\n")
	s, cfg := source(t, r.Dir)
	accepted := fetch(t, s).Accepted
	r.Git("reset", "-q", "--hard", first)
	for mode, warns := range map[gitsrc.History]bool{gitsrc.Warn: true, gitsrc.Allow: false} {
		cfg.History = mode
		s, err := gitsrc.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		c := fetchAfter(t, s, accepted)
		wantCommit(t, c, first)
		if got := strings.Contains(c.Warning, "reset to an ancestor"); got != warns {
			t.Errorf("history %s warns: %q", mode, c.Warning)
		}
	}
	cfg.History = "sometimes"
	_, err := gitsrc.New(cfg)
	errorSays(t, err, `history: must be ff-only, warn or allow, got "sometimes"`)
}

func TestAnotherBranchIsAnotherHistory(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("a.yaml", "one\n")
	r.Git("branch", "stable")
	r.Commit("a.yaml", "two\n")
	s, cfg := source(t, r.Dir)
	accepted := fetch(t, s).Accepted
	cfg.Ref = "stable"
	s, _ = gitsrc.New(cfg)
	c := fetchAfter(t, s, accepted)
	wantCommit(t, c, first)
	r.Git("branch", "-f", "stable", r.Git("commit-tree", "-m", "unrelated", "HEAD^{tree}"))
	wantRefusal(t, refusedAfter(t, s, c.Accepted), gitsrc.ReasonDiverged)
}

func TestTheMinimumCommitNeedsNoMemory(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("a.yaml", "one\n")
	second := r.Commit("a.yaml", "two\n")
	third := r.Commit("a.yaml", "three\n")
	for _, mode := range []gitsrc.History{gitsrc.FastForwardOnly, gitsrc.Allow} {
		s, _ := source(t, serve(t, r).url(), func(c *gitsrc.Config) { c.MinimumCommit, c.History = second, mode })
		for _, ok := range []string{third, second} {
			r.Git("reset", "-q", "--hard", ok)
			wantCommit(t, fetch(t, s), ok)
		}
		r.Git("reset", "-q", "--hard", first)
		wantRefusal(t, fetchError(t, s, second, "source.minimumCommit"), gitsrc.ReasonBelowMinimum)
		r.Git("reset", "-q", "--hard", third)
	}
	_, err := gitsrc.New(gitsrc.Config{URL: "/x", Ref: "main", Dir: "/x", MinimumCommit: second[:12]})
	errorSays(t, err, "minimum commit", "full commit hash")
}

func TestARefusedCommitDoesNotBarTheNextOne(t *testing.T) {
	r := gittest.New(t)
	first := r.Commit("a.yaml", "one\n")
	second := r.Commit("a.yaml", "two\n")
	s, _ := source(t, serve(t, r).url())
	accepted := fetch(t, s).Accepted
	r.Git("reset", "-q", "--hard", first)
	r.Commit("a.yaml", "forced\n")
	for range 3 {
		refusedAfter(t, s, accepted)
	}
	r.Git("reset", "-q", "--hard", second)
	third := r.Commit("a.yaml", "three\n")
	wantCommit(t, fetchAfter(t, s, accepted), third)
}
