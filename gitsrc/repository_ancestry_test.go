package gitsrc_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestRepository_IsDescendant(t *testing.T) {
	repo := gittest.New(t)
	root := repo.Commit("a", "1")
	base := repo.Commit("a", "2")
	repo.Git("checkout", "-q", "-b", "side")
	side := repo.Commit("b", "1")
	repo.Git("checkout", "-q", "main")
	main := repo.Commit("a", "3")
	repo.Git("merge", "-q", "--no-edit", "side")
	merge := repo.Head()
	shallow := filepath.Join(t.TempDir(), "shallow")
	repo.Git("clone", "-q", "--depth=2", "file://"+repo.Dir, shallow)

	for name, test := range map[string]struct {
		dir, commit, ancestor string
		want                  bool
		err                   error
	}{
		"a commit descends from itself":               {repo.Dir, main, main, true, nil},
		"a merge descends from its second parent":     {repo.Dir, merge, side, true, nil},
		"a merge descends from the root":              {repo.Dir, merge, root, true, nil},
		"a parent does not descend from its child":    {repo.Dir, base, main, false, nil},
		"a sibling is no descendant":                  {repo.Dir, side, main, false, nil},
		"a missing commit is reported":                {repo.Dir, strings.Repeat("f", 40), main, false, gitsrc.ErrUnknownCommit},
		"text that is no hash is reported":            {repo.Dir, "main", main, false, gitsrc.ErrUnknownCommit},
		"a shallow clone knows its boundary's parent": {shallow, merge, base, true, nil},
		"a shallow clone's boundary is no error":      {shallow, merge, root, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			repository, err := gitsrc.OpenRepository(test.dir, gitsrc.Limits{})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := repository.IsDescendant(t.Context(), test.commit, test.ancestor); got != test.want || !errors.Is(err, test.err) {
				t.Errorf("IsDescendant = %t, %v; want %t, %v", got, err, test.want, test.err)
			}
		})
	}
}
