package remote_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func commit(r *gittest.Repo, name, content string) plumbing.Hash {
	r.T.Helper()
	return plumbing.NewHash(r.Commit(name, content))
}

// manyRefs gives the repository n more refs, as a host does that keeps one for each pull request.
func manyRefs(r *gittest.Repo, n int) {
	r.T.Helper()
	r.Git("pack-refs", "--all")
	name := filepath.Join(r.Dir, ".git", "packed-refs")
	packed, err := os.ReadFile(name)
	if err != nil {
		r.T.Fatal(err)
	}
	head := r.Git("rev-parse", "HEAD")
	var more strings.Builder
	for i := range n {
		fmt.Fprintf(&more, "%s refs/pull/%06d/head\n", head, i)
	}
	// The file is sorted: branches, pull requests, tags.
	branches, tags := string(packed), ""
	if i := bytes.Index(packed, []byte(" refs/tags/")); i >= 0 {
		branches, tags = string(packed[:i-40]), string(packed[i-40:])
	}
	if err := os.WriteFile(name, []byte(branches+more.String()+tags), 0o644); err != nil {
		r.T.Fatal(err)
	}
}

func list(t testing.TB, s *remote.Server, prefix string) []remote.Ref {
	t.Helper()
	refs, err := s.Refs(context.Background(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	return refs
}

// wantRefs expects exactly these names.
func wantRefs(t testing.TB, refs []remote.Ref, names ...string) {
	t.Helper()
	var got []string
	for _, r := range refs {
		got = append(got, r.Name)
	}
	if strings.Join(got, " ") != strings.Join(names, " ") {
		t.Errorf("the refs are %q, want %q", got, names)
	}
}

var errorSays = gittest.AssertErrorContains

func parse(t testing.TB, url string) remote.Address {
	t.Helper()
	a, err := remote.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	return a
}
