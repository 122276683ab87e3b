package gitsrc

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
)

const (
	// maxKnownInputs is the number of versions of its inputs with which a Scope compares a new commit.
	maxKnownInputs = 8
	// maxKnownTrees is the number of commits whose inputs a Scope remembers.
	maxKnownTrees = 64
)

// Scope is the part of a repository that one reader depends on. Its methods tell the commits that concern that reader from
// those that do not. It is not safe for concurrent use.
type Scope struct {
	list func(context.Context, fs.FS) ([]string, error)
	// known holds the inputs of recent commits, newest first.
	known []inputs
	// byTree holds the inputs of recent commits by their root directories.
	byTree map[plumbing.Hash]inputs

	// failedCommit is the last commit whose inputs could not be listed, and failure is the reason.
	failedCommit string
	failure      error
}

// inputs describes the files that the reader depends on in a commit.
type inputs struct {
	paths  []string
	set    *pathSet
	digest string
	// files holds the entries at those paths that are files.
	files map[string]*inputFile
}

// inputFile is a file in a scope.
type inputFile struct {
	treeEntry
	// lineSum is zero until it is needed; see sumLines.
	lineSum uint64
}

// NewScope returns the scope of a reader. The function list returns the paths of all files that the reader would open or
// look for in a tree. Its result must depend on nothing but those files.
func NewScope(list func(context.Context, fs.FS) ([]string, error)) *Scope {
	return &Scope{list: list, byTree: map[plumbing.Hash]inputs{}}
}

// DigestWithout returns a digest of the files of a commit that are in the scope, except for the one at the given path.
func (s *Scope) DigestWithout(ctx context.Context, c *Commit, path string) (string, error) {
	found, err := s.findInputs(ctx, c)
	if err != nil {
		return "", err
	}
	return newPathSet(slices.DeleteFunc(slices.Clone(found.paths), func(p string) bool { return p == path })).digestOf(c)
}

// findInputs returns the inputs of a commit.
func (s *Scope) findInputs(ctx context.Context, c *Commit) (inputs, error) {
	if found, isKnown := s.byTree[c.files.root.hash]; isKnown {
		return found, nil
	}
	found, err := s.readInputs(ctx, c)
	if err != nil {
		return inputs{}, err
	}
	if len(s.byTree) == maxKnownTrees {
		clear(s.byTree)
	}
	s.byTree[c.files.root.hash] = found
	return found, nil
}

// readInputs implements findInputs. A commit that has the same content at the paths of a known one has the same paths too, so
// most commits need no file to be read.
func (s *Scope) readInputs(ctx context.Context, c *Commit) (inputs, error) {
	for _, known := range s.known {
		if isSame, err := known.matches(c); isSame || err != nil {
			return known, err
		}
	}
	if c.Hash == s.failedCommit {
		return inputs{}, s.failure
	}
	// The files that are only listed do not count toward the limits of the commit's own reader.
	paths, err := s.list(ctx, c.files.clone())
	if isInvalidContent(ctx, err) {
		s.failedCommit = c.Hash
		s.failure = err
	}
	if err != nil {
		return inputs{}, err
	}
	found := inputs{paths: paths, set: newPathSet(paths), files: map[string]*inputFile{}}
	if found.digest, err = found.set.digestOf(c); err != nil {
		return inputs{}, err
	}
	for _, path := range paths { // The digest has read these directories, so only a path itself can be at fault.
		if entry, err := readEntry(c.files, "stat", path, func(e treeEntry) (treeEntry, error) { return e, nil }); err == nil && entry.mode.isBlob() {
			found.files[path] = &inputFile{treeEntry: entry}
		}
	}
	s.known = slices.Insert(s.known[:min(len(s.known), maxKnownInputs-1)], 0, found)
	return found, nil
}

// matches reports whether a commit has these inputs.
func (in inputs) matches(c *Commit) (bool, error) {
	digest, err := in.set.digestOf(c)
	return digest == in.digest, err
}

// isInvalidContent reports whether the files of a commit caused an error, so that a retry would fail in the same way.
func isInvalidContent(ctx context.Context, err error) bool {
	return ctx.Err() == nil && errors.As(err, new(*fs.PathError)) && !errors.Is(err, ErrDamagedCache) && !isResourceError(err)
}

// hasSameInputs reports whether two ancestors of head have the same inputs. It fetches their files if necessary. Commits
// whose files are invalid or exceed the limits count as different.
func (s *Scope) hasSameInputs(ctx context.Context, head *Commit, first, second string) (isSame bool, err error) {
	defer func() {
		if isContentError(err) || isInvalidContent(ctx, err) {
			isSame, err = false, nil
		}
	}()
	a, err := head.Ancestor(ctx, first)
	if err != nil {
		return false, err
	}
	found, err := s.findInputs(ctx, a)
	if err != nil {
		return false, err
	}
	b, err := head.Ancestor(ctx, second)
	if err != nil {
		return false, err
	}
	if other, isKnown := s.byTree[b.files.root.hash]; isKnown {
		return other.digest == found.digest, nil
	}
	return found.matches(b)
}

// hasFiles reports whether the cache has both a commit and its files.
func (c *Commit) hasFiles(hash string) (bool, error) {
	if isPresent, err := c.cache.hasObject(plumbing.NewHash(hash)); !isPresent || err != nil {
		return false, err
	}
	return c.HasFiles(hash)
}
