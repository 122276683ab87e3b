package gitsrc_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// commitVersion commits the file named version, with a trailer if it is not empty.
func commitVersion(r *gittest.Repo, version, trailer string) string {
	r.Write("version", version)
	return r.CommitAll("Run " + version + "\n\n" + trailer)
}

func TestCommit_Lineage(t *testing.T) {
	t.Run("it lists first parents with their barriers and cancellations", func(t *testing.T) {
		r := gittest.New(t)
		commitVersion(r, "0", "Barrier: true")
		base := commitVersion(r, "1", "")
		barrier := commitVersion(r, "2", "barrier: TRUE")
		revert := r.Revert()
		mention := commitVersion(r, "3", "Barrier: true\n\nThat line is not a trailer.")
		r.Git("checkout", "-q", "-b", "side")
		commitVersion(r, "4", "Barrier: true")
		r.Git("checkout", "-q", "main")
		r.Git("merge", "-q", "--no-ff", "side", "-m", "Merge\n\nCancel-Barrier: "+strings.ToUpper(barrier[:12]))

		s, _ := source(t, serve(t, r).url())
		got, err := fetch(t, s).Lineage(t.Context(), base)
		want := gitsrc.Lineage{HasBase: true, Commits: []gitsrc.LineageCommit{
			{Hash: base},
			{Hash: barrier, IsBarrier: true},
			{Hash: revert, Cancels: []string{barrier}},
			{Hash: mention},
			{Hash: r.Head(), Cancels: []string{barrier[:12]}},
		}}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Lineage = %+v, %v; want %+v", got, err, want)
		}
	})

	r := grown(t, 100)
	base := commitVersion(r, "1", "")
	barrier := commitVersion(r, "2", "Barrier: true")
	grow(r, 100)
	t.Run("a shallow cache fetches the history and the files that it needs", func(t *testing.T) {
		r.Git("config", "uploadpack.allowFilter", "true")
		r.Git("config", "uploadpack.allowReachableSHA1InWant", "true")
		s, _ := source(t, serve(t, r).url(), fetchBytes(150_000))
		head := fetch(t, s)
		got, err := head.Lineage(t.Context(), base)
		if err != nil || len(got.Commits) != 102 || !got.Commits[1].IsBarrier {
			t.Fatalf("Lineage has %d commits and the error %v, want 102 with a barrier", len(got.Commits), err)
		}
		parent, err := head.BarrierParent(t.Context(), barrier, base)
		if err != nil {
			t.Fatal(err)
		}
		wantFile(t, parent, "version", "1")
	})
	t.Run("a history that cannot be fetched is not taken for one without barriers", func(t *testing.T) {
		r.Git("config", "uploadpack.allowFilter", "false")
		s, _ := source(t, serve(t, r).url(), fetchBytes(50_000))
		if _, err := fetch(t, s).Lineage(t.Context(), base); !errors.Is(err, gitsrc.ErrShallowHistory) {
			t.Errorf("Lineage returned %v, want ErrShallowHistory", err)
		}
	})
}

func TestCommit_BarrierParent(t *testing.T) {
	key, allowed := signingKey(t, "ops@example.com")
	allowedFile := t.TempDir() + "/allowed_signers"
	write(t, allowedFile, allowed)
	r := gittest.New(t)
	commitVersion(r, "1", "")
	unsigned := commitVersion(r, "2", "Barrier: true")
	signWith(r, key)
	signed := commitVersion(r, "3", "Barrier: true")
	url := serve(t, r).url()

	t.Run("a signed barrier vouches for its parent", func(t *testing.T) {
		s, _ := source(t, url, signedBy(allowedFile))
		parent, err := fetch(t, s).BarrierParent(t.Context(), signed, "")
		if err != nil {
			t.Fatal(err)
		}
		wantFile(t, parent, "version", "2")
	})
	t.Run("a signed head does not vouch for an unsigned barrier", func(t *testing.T) {
		s, _ := source(t, url, signedBy(allowedFile))
		_, err := fetch(t, s).BarrierParent(t.Context(), unsigned, "")
		errorSays(t, err, "a barrier or its parent must be signed")
	})
	t.Run("the minimum commit applies to the parent", func(t *testing.T) {
		s, _ := source(t, url, func(c *gitsrc.Config) { c.MinimumCommit = signed })
		_, err := fetch(t, s).BarrierParent(t.Context(), signed, "")
		wantRefusal(t, err, gitsrc.ReasonBelowMinimum)
	})
}
