package gitsrc_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestCommit_Graph(t *testing.T) {
	t.Run("it holds the new commits of all branches, and no old ones", func(t *testing.T) {
		r := gittest.New(t)
		commitVersion(r, "0", "")
		commitVersion(r, "1", "Barrier: true")
		r.Git("branch", "side")
		commitVersion(r, "2", "")
		base := commitVersion(r, "3", "")
		r.Git("checkout", "-q", "side")
		first := commitVersion(r, "4", "")
		second := commitVersion(r, "5", "Barrier: true")
		r.Git("checkout", "-q", "main")
		r.Git("merge", "-q", "-s", "ours", "side", "-m", "Merge")

		s, _ := source(t, serve(t, r).url())
		graph, err := fetch(t, s).Graph(t.Context(), base)
		want := slices.Sorted(slices.Values([]string{base, first, second, r.Head()}))
		if got := slices.Sorted(maps.Keys(graph.Commits)); err != nil || graph.Root != base || !slices.Equal(got, want) {
			t.Errorf("Graph has the root %s, the commits %v and the error %v; want %s and %v", graph.Root, got, err, base, want)
		}
		if got := graph.Commits[second]; got.Subject != "Run 5" || got.Tree != r.Git("rev-parse", second+"^{tree}") || !slices.Equal(got.Parents, []string{first}) {
			t.Errorf("the barrier is %+v", got)
		}
	})

	t.Run("it finds the lines that Git hosts indent and bury", func(t *testing.T) {
		const hash = "0123456789ab"
		r := gittest.New(t)
		base := commitVersion(r, "base", "")
		cases := []struct {
			message   string
			lines     int
			isTrailer bool
			cancels   []string
			trailers  []string
		}{
			{message: "Subject\n\nbarrier: TRUE", lines: 1, isTrailer: true},
			{message: "Subject\n\nBarrier: true\r\n\r\nCo-authored-by: Ada <ada@example.com>", lines: 1},
			{message: "Squashed\n\n    One\n\n    Barrier: true\n\n    Two\n\n    Barrier: true", lines: 2},
			{message: "Barrier: true"},
			{message: "Subject\n\nAdd Barrier: true later.\nBarrier: true, I think\n> Barrier: true\nBarrier: false"},
			{message: "Subject\n\n  Cancel-Barrier: " + strings.ToUpper(hash) + "\n\nMore text.", cancels: []string{hash}, trailers: []string{hash}},
			{message: "Subject\n\n    This reverts commit " + hash + ".", cancels: []string{hash}},
		}
		var commits []string
		for _, c := range cases {
			r.Git("commit", "-q", "--allow-empty", "--cleanup=verbatim", "-m", c.message)
			commits = append(commits, r.Head())
		}
		s, _ := source(t, serve(t, r).url())
		graph, err := fetch(t, s).Graph(t.Context(), base)
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range cases {
			if got := graph.Commits[commits[i]]; got.BarrierLines != c.lines || got.HasBarrierTrailer != c.isTrailer || !slices.Equal(got.Cancels, c.cancels) {
				t.Errorf("message %q gives %+v", c.message, got)
			}
			if got := graph.Commits[commits[i]].CancelTrailers; !slices.Equal(got, c.trailers) {
				t.Errorf("message %q has the trailers %v, want %v", c.message, got, c.trailers)
			}
		}
	})

	r := grown(t, 10)
	commitVersion(r, "1", "")
	r.Git("checkout", "-q", "-b", "side")
	barrier := commitVersion(r, "2", "Barrier: true")
	for range 60 {
		r.Git("commit", "-q", "--allow-empty", "-m", "Nothing")
	}
	r.Git("checkout", "-q", "main")
	grow(r, 100)
	base := r.Head()
	r.Git("merge", "-q", "-s", "ours", "side", "-m", "Merge")
	t.Run("a shallow cache fetches the whole of a merged branch", func(t *testing.T) {
		r.Git("config", "uploadpack.allowFilter", "true")
		r.Git("config", "uploadpack.allowReachableSHA1InWant", "true")
		s, _ := source(t, serve(t, r).url(), fetchBytes(150_000))
		graph, err := fetch(t, s).Graph(t.Context(), base)
		if err != nil || len(graph.Commits) != 63 || graph.Commits[barrier].BarrierLines != 1 {
			t.Errorf("Graph has %d commits and the error %v, want 63 with a barrier", len(graph.Commits), err)
		}
	})
	t.Run("a branch that cannot be fetched is not taken for one without barriers", func(t *testing.T) {
		r.Git("config", "uploadpack.allowFilter", "false")
		s, _ := source(t, serve(t, r).url(), fetchBytes(50_000))
		if _, err := fetch(t, s).Graph(t.Context(), base); !errors.Is(err, gitsrc.ErrShallowHistory) {
			t.Errorf("Graph returned %v, want ErrShallowHistory", err)
		}
	})
}
