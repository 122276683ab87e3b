package remote_test

import (
	"context"
	"errors"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/perch-gitops/perch/gitsrc/limit"
	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestRefsAreThoseThatBeginWithThePrefix(t *testing.T) {
	r := gittest.New(t)
	first := commit(r, "a.yaml", "one\n")
	r.Git("branch", "main-2")
	r.Git("branch", "other")
	r.Git("tag", "light")
	r.Git("tag", "-a", "-m", "Release", "v1.0.0")
	tag := plumbing.NewHash(r.Git("rev-parse", "v1.0.0"))
	manyRefs(r, 20)
	over(t, r, func(t *testing.T, s *remote.Server, version int) {
		for range 2 { // from the start, and with what is known then
			heads, tags := list(t, s, "refs/heads/main"), list(t, s, "refs/tags/")
			wantRefs(t, heads, "refs/heads/main", "refs/heads/main-2")
			wantRefs(t, tags, "refs/tags/light", "refs/tags/v1.0.0")
			for _, ref := range append(heads, tags...) {
				want := remote.Ref{Name: ref.Name, Hash: first}
				if ref.Name == "refs/tags/v1.0.0" {
					want = remote.Ref{Name: ref.Name, Hash: tag}
				}
				if ref != want {
					t.Errorf("it is %+v, want %+v", ref, want)
				}
			}
		}
		wantRefs(t, list(t, s, "refs/heads/nothing"))
		if n := len(list(t, s, "")); n != 20+6 { // HEAD too
			t.Errorf("with an empty prefix there are %d refs", n)
		}
	})
}

func TestAnEmptyRepositoryHasNoRefs(t *testing.T) {
	r := gittest.New(t)
	over(t, r, func(t *testing.T, s *remote.Server, version int) {
		wantRefs(t, list(t, s, "refs/heads/"))
		first := commit(r, "a.yaml", "one\n")
		if refs := list(t, s, "refs/heads/"); len(refs) != 1 || refs[0].Hash != first {
			t.Errorf("after the first commit they are %v", refs)
		}
		r.Git("update-ref", "-d", "refs/heads/main")
		wantRefs(t, list(t, s, "refs/heads/"))
		r.Git("update-ref", "HEAD", first.String())
		r.Git("update-ref", "-d", "refs/heads/main")
	})
}

func TestAListOfRefsLargerThanItMayBeEndsWithItsBound(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	manyRefs(r, 2000)
	tight := func(o *remote.Options) { o.MaxRefListBytes = 50_000 }
	for version, name := range map[int]string{2: "version 2", 0: "version 0"} {
		url, _ := serve(t, r.Backend(version))
		for transport, s := range map[string]*remote.Server{
			"HTTP": client(t, url+"/fleet/.git", tight), "SSH": startSSHD(t, version).server(t, r.Dir, tight),
		} {
			t.Run(transport+", "+name, func(t *testing.T) {
				for range 2 {
					_, err := s.Refs(context.Background(), "")
					var over *limit.Error
					if !errors.As(err, &over) || over.What != "bytes in the list of refs" || over.Limit != 50_000 {
						t.Errorf("the error is %v", err)
					}
				}
				_, err := s.Refs(context.Background(), "refs/heads/")
				if (err == nil) != (version == 2) {
					t.Errorf("the list of branches alone: %v", err)
				}
			})
		}
	}
}

func TestTheServerSaysWhetherItGivesAnyCommit(t *testing.T) {
	for _, tc := range []struct {
		set  string
		want map[int]bool
	}{
		{"uploadpack.allowTipSHA1InWant", map[int]bool{2: true, 0: false}},
		{"uploadpack.allowReachableSHA1InWant", map[int]bool{2: true, 0: true}},
	} {
		t.Run(tc.set, func(t *testing.T) {
			r := gittest.New(t)
			old := commit(r, "a.yaml", "one\n")
			r.Commit("a.yaml", "two\n")
			r.Git("config", tc.set, "true")
			over(t, r, func(t *testing.T, s *remote.Server, version int) {
				if s.CanFetchAnyCommit() {
					t.Error("it is said before the server was asked")
				}
				list(t, s, "refs/heads/")
				if s.CanFetchAnyCommit() != tc.want[version] {
					t.Errorf("it says %t", s.CanFetchAnyCommit())
				}
				_, err := fetchPack(s, old)
				if tc.want[version] && err != nil {
					t.Errorf("a commit that no ref names: %v", err)
				}
				if s.CanFetchAnyCommit() != tc.want[version] {
					t.Errorf("after the fetch it says %t", s.CanFetchAnyCommit())
				}
			})
		})
	}
}

func TestARepositoryOfSHA256IsRefused(t *testing.T) {
	r := gittest.New(t)
	r.Git("init", "-q", "-b", "main", "--object-format=sha256", r.Dir+"/../fleet2")
	r.Dir += "/../fleet2"
	r.Write("a", "one\n")
	r.Git("add", "a")
	r.Git("commit", "-q", "-m", "One")
	r.Git("clone", "-q", "--bare", r.Dir, r.Dir+"/../bare.git")
	for version := range map[int]bool{2: true, 0: true} {
		url, _ := serve(t, r.Backend(version))
		_, err := client(t, url+"/bare.git").Refs(context.Background(), "")
		errorSays(t, err, `"sha256"`, "only sha1 is supported")
	}
}
