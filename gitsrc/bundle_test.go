package gitsrc_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestSource_FollowsABundle(t *testing.T) {
	key, allowed := signingKey(t, "ops@example.com")
	allowedFile := t.TempDir() + "/allowed_signers"
	write(t, allowedFile, allowed)
	r := gittest.New(t)
	file := filepath.Join(t.TempDir(), "fleet.bundle")
	s, cfg := source(t, file, signedBy(allowedFile))
	createBundle := func(args ...string) []byte {
		r.Git(append([]string{"bundle", "create", "-q"}, args...)...)
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}

	r.Commit("a.yaml", "unsigned")
	createBundle(file, "main")
	if err := fetchError(t, s); !errors.As(err, new(*gitsrc.Refusal)) {
		t.Errorf("an unsigned commit causes %v, want a refusal", err)
	}
	signWith(r, key)
	r.Commit("a.yaml", "1")
	older := createBundle(file, "main")
	wantFile(t, fetch(t, s), "a.yaml", "1")

	r.Commit("a.yaml", "2")
	createBundle(file, "main~1..main")
	if err := fetchError(t, s, "the bundle is incremental", "git bundle create FILE BRANCH"); !errors.Is(err, gitsrc.ErrCorrupt) {
		t.Errorf("%v does not match ErrCorrupt", err)
	}

	// A bundle that is still being copied must not delay the complete one.
	newer := createBundle("--version=3", file, "--all")
	write(t, file, string(newer[:len(newer)-30]))
	fetchError(t, s, "truncated")
	write(t, file, string(newer))
	accepted := fetch(t, s)
	wantFile(t, accepted, "a.yaml", "2")
	fsck(t, cfg.Dir)

	write(t, file, string(older))
	if refusal, ok := errors.AsType[*gitsrc.Refusal](refusedAfter(t, s, accepted.Accepted)); !ok || refusal.Reason != gitsrc.ReasonRewind {
		t.Errorf("an older bundle causes %v, want a rewind", refusal)
	}
	for content, want := range map[string]string{
		"":                                       "neither a Git repository nor a bundle",
		"# v2 git bundle\n0123":                  "incomplete",
		"# v2 git bundle\nmain\n\n":              `invalid line "main"`,
		"# v3 git bundle\n@filter=blob:none\n\n": `unsupported capability "@filter=blob:none"`,
	} {
		write(t, file, content)
		fetchError(t, s, want)
	}
}
