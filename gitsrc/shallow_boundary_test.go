package gitsrc

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// There may be hundreds of thousands of commits, and a step has a deadline.
func TestTheSearchForTheEndOfAHistoryCanBeStopped(t *testing.T) {
	r := gittest.New(t)
	commit := plumbing.NewHash(r.Commit("a", "x\n"))
	from, err := openLocal(r.Dir)
	if err != nil {
		t.Fatal(err)
	}
	c, err := createCache(filepath.Join(t.TempDir(), "git"))
	if err != nil {
		t.Fatal(err)
	}
	all, err := collectMissingObjects(t.Context(), from, commit, nil, fetchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.addPack(t.Context(), Limits{}.withDefaults().packLimits(), func(w io.Writer) error { return writePack(t.Context(), from, all, w) }); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.updateShallow(ctx, []plumbing.Hash{commit}); !errors.Is(err, context.Canceled) {
		t.Errorf("it says %v", err)
	}
}
