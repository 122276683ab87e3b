package gitsrc_test

import (
	"io/fs"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// Whoever may push can make a file's entry name a folder; git's receive-pack accepts that. The cache is not damaged, and each clone would
// be the same.
func TestAFileThatIsAFolderIsNotClonedAtEachPoll(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	hosted := gittest.New(t)
	hosted.Git("config", "receive.denyCurrentBranch", "ignore")
	folder := r.Git("rev-parse", "HEAD^{tree}")
	commitTree(r, rawTree(r, rawEntry{"100644", "perch.yaml", folder}))
	r.Git("push", "-q", hosted.Dir, "main")
	srv := serve(t, hosted)
	s, _ := source(t, srv.url())
	const polls = 4
	for range polls {
		c := fetch(t, s)
		_, err := fs.ReadFile(c.FS(), "perch.yaml")
		if err == nil {
			t.Fatal("a folder was read as a file")
		}
		t.Log(err)
	}
	if n := srv.packs.Load(); n > 2 {
		t.Errorf("%d polls downloaded the repository %d times", polls, n)
	}
}
