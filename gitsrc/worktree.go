package gitsrc

import (
	"context"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/gitignore"
)

// FindWorkTreeFiles returns the sorted paths of the files with a base name that `git add -A` would leave in the index. The
// directory need not be a repository. Nested repositories and unreadable directories are skipped.
func FindWorkTreeFiles(ctx context.Context, dir, baseName string) ([]string, error) {
	search := &workTreeSearch{tree: os.DirFS(dir), baseName: baseName}
	if err := search.walk(ctx, nil, search.readPatterns(".git/info/exclude", nil)); err != nil {
		return nil, err
	}
	search.addTrackedFiles(dir)
	slices.Sort(search.found)
	return slices.Compact(search.found), nil
}

type workTreeSearch struct {
	tree     fs.FS
	baseName string
	found    []string
}

// walk searches the directory with the given path elements. patterns holds the ignore rules of its parents.
func (s *workTreeSearch) walk(ctx context.Context, elements []string, patterns []gitignore.Pattern) error {
	dir := path.Join(".", path.Join(elements...))
	entries, err := fs.ReadDir(s.tree, dir)
	hasEntry := func(name string) bool {
		return slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return entry.Name() == name })
	}
	if len(elements) == 0 && err != nil {
		return err
	}
	if len(elements) > 0 && hasEntry(".git") {
		return nil
	}
	if hasEntry(".gitignore") {
		patterns = slices.Concat(patterns, s.readPatterns(path.Join(dir, ".gitignore"), elements))
	}
	for _, entry := range entries {
		isCandidate := entry.Name() != ".git" && (entry.IsDir() || entry.Name() == s.baseName)
		if !isCandidate {
			continue
		}
		child := append(slices.Clone(elements), entry.Name())
		switch {
		case gitignore.NewMatcher(patterns).Match(child, entry.IsDir()):
		case !entry.IsDir():
			s.found = append(s.found, path.Join(child...))
		default:
			if err := s.walk(ctx, child, patterns); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

// readPatterns returns the ignore rules of a file for a directory. Like Git, it takes an unreadable file to have none.
func (s *workTreeSearch) readPatterns(file string, dir []string) (patterns []gitignore.Pattern) {
	data, err := fs.ReadFile(s.tree, file)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimRight(line, "\r\n"); strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "#") {
			patterns = append(patterns, gitignore.ParsePattern(line, dir))
		}
	}
	return patterns
}

// addTrackedFiles adds the files that Git tracks although an ignore rule matches them. There are none without an index.
func (s *workTreeSearch) addTrackedFiles(dir string) {
	repository, err := OpenRepository(dir, Limits{})
	if err != nil {
		return
	}
	tracked, err := repository.ListTrackedFiles()
	if err != nil {
		return
	}
	for name := range tracked {
		if path.Base(name) != s.baseName {
			continue
		}
		if _, err := fs.Lstat(s.tree, name); err == nil {
			s.found = append(s.found, name)
		}
	}
}

// FindUpstream returns the remote branch that the checked-out branch tracks, such as refs/remotes/origin/main. It returns
// false if there is none, or if the configuration cannot be read.
func (r *Repository) FindUpstream() (ref string, isFound bool) {
	head, err := r.cache.store.Reference(plumbing.HEAD)
	if err != nil || head.Type() != plumbing.SymbolicReference {
		return "", false
	}
	config, err := r.cache.store.Config()
	if err != nil {
		return "", false
	}
	branch := config.Branches[head.Target().Short()]
	if branch == nil || branch.Remote == "" || !branch.Merge.IsBranch() {
		return "", false
	}
	return plumbing.NewRemoteReferenceName(branch.Remote, branch.Merge.Short()).String(), true
}
