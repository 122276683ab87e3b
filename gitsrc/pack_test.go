package gitsrc

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestAPackThatLacksAFileIsSeenAtOnce(t *testing.T) {
	ctx, r := context.Background(), gittest.New(t)
	commit, file := plumbing.NewHash(r.Commit("a", "x\n")), plumbing.NewHash(r.Git("rev-parse", "HEAD:a"))
	from, err := openLocal(r.Dir)
	if err != nil {
		t.Fatal(err)
	}
	all, err := collectMissingObjects(ctx, from, commit, nil, fetchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	without := &objectWalker{seen: all.seen, hashes: slices.DeleteFunc(slices.Clone(all.hashes), func(h plumbing.Hash) bool { return h == file })}
	for want, found := range map[error]*objectWalker{nil: all, ErrDamagedCache: without} {
		c, err := createCache(filepath.Join(t.TempDir(), "git"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.addPack(ctx, Limits{}.withDefaults().packLimits(), func(w io.Writer) error { return writePack(ctx, from, found, w) })
		if err != nil {
			t.Fatal(err)
		}
		if err := c.checkTree(ctx, commit); !errors.Is(err, want) {
			t.Errorf("a pack of %d of %d objects: %v, want %v", len(found.hashes), len(all.hashes), err, want)
		}
	}
}
