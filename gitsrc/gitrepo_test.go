package gitsrc_test

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// commitTree commits a tree object, whatever is in it, to main.
func commitTree(r *gittest.Repo, tree string) string {
	r.T.Helper()
	hash := r.Git("commit-tree", "-m", "A crafted tree", tree)
	r.Git("update-ref", "refs/heads/main", hash)
	return hash
}

type rawEntry struct{ mode, name, hash string }

// rawTree stores a tree object that git mktree would refuse.
func rawTree(r *gittest.Repo, entries ...rawEntry) string {
	r.T.Helper()
	var b strings.Builder
	for _, e := range entries {
		hash, err := hex.DecodeString(e.hash)
		if err != nil {
			r.T.Fatal(err)
		}
		b.WriteString(e.mode + " " + e.name + "\x00" + string(hash))
	}
	return r.StoreObject("tree", b.String())
}

// manyRefs makes n refs that begin so.
func manyRefs(r *gittest.Repo, name string, n int) {
	r.T.Helper()
	var refs strings.Builder
	for i := range n {
		fmt.Fprintf(&refs, "create %s%d HEAD\n", name, i)
	}
	r.GitWithInput(refs.String(), "update-ref", "--stdin")
}

// noise is that many lines that do not compress.
func noise(lines int) string {
	var b strings.Builder
	for i := range lines {
		line := make([]byte, 32)
		_, _ = rand.Read(line)
		fmt.Fprintf(&b, "%d %x\n", i, line)
	}
	return b.String()
}
