package gitsrc

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
)

// Identify sets Graph.Inputs and GraphCommit.Changes in a graph of head. It omits the commits whose files are invalid or have
// not been fetched.
func (s *Scope) Identify(ctx context.Context, head *Commit, graph *Graph) (err error) {
	defer recoverPanic(&err)
	graph.Inputs = map[string]string{}
	versions := map[string]inputs{}
	var last inputs
	for _, hash := range graph.listDepthFirst() {
		found, err := s.findInputsOfAncestor(ctx, head, hash, graph.Commits[hash].Tree, last)
		if err != nil {
			return err
		}
		if found.set != nil {
			last = found
			graph.Inputs[hash] = "inputs:" + found.digest // The digest is empty if none of the files exists.
			versions[graph.Inputs[hash]] = found
		}
	}
	for hash, commit := range graph.Commits {
		if len(commit.Parents) == 0 {
			continue
		}
		before, after := graph.Inputs[commit.Parents[0]], graph.Inputs[hash]
		if before == "" || after == "" || before == after {
			continue
		}
		if commit.Changes, err = compareInputs(head, versions[before], versions[after]); err != nil {
			return err
		}
		graph.Commits[hash] = commit
	}
	return ctx.Err()
}

// listDepthFirst returns the commits of a graph and their parents. Most commits are followed by their first parent, so that
// neighbors in the list tend to have the same files.
func (g Graph) listDepthFirst() (commits []string) {
	isListed := map[string]bool{}
	for pending := append(slices.Sorted(maps.Keys(g.Commits)), g.Head); len(pending) > 0; {
		hash := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if isListed[hash] {
			continue
		}
		isListed[hash] = true
		commits = append(commits, hash)
		for _, parent := range slices.Backward(g.Commits[hash].Parents) {
			pending = append(pending, parent)
		}
	}
	return commits
}

// findInputsOfAncestor returns the inputs of a commit, which are likely to be the given ones, or the zero value if they are
// unknown. The tree is empty for a commit outside the graph.
func (s *Scope) findInputsOfAncestor(ctx context.Context, head *Commit, hash, tree string, likely inputs) (inputs, error) {
	if found, isKnown := s.byTree[plumbing.NewHash(tree)]; isKnown || ctx.Err() != nil {
		return found, ctx.Err()
	}
	if tree == "" || head.cache.shallow != nil {
		if hasFiles, err := head.hasFiles(hash); !hasFiles || err != nil {
			return inputs{}, err
		}
	}
	if likely.set != nil && plumbing.IsHash(tree) {
		files := &treeFS{cache: head.cache, limits: head.limits, dirs: map[plumbing.Hash][]treeEntry{}}
		if digest, err := likely.set.digest(files, plumbing.NewHash(tree)); err == nil && digest == likely.digest {
			return likely, nil
		}
	}
	commit, err := head.readAncestor(hash)
	if err != nil {
		return inputs{}, err
	}
	found, err := s.findInputs(ctx, commit)
	if isContentError(err) || isInvalidContent(ctx, err) {
		return inputs{}, nil
	}
	return found, err
}

// compareInputs returns the value of GraphCommit.Changes for a commit that replaces one version of the inputs with another.
func compareInputs(head *Commit, before, after inputs) (map[string]uint64, error) {
	changes := map[string]uint64{}
	for _, path := range slices.Concat(before.paths, after.paths) {
		oldFile, newFile := cmp.Or(before.files[path], &inputFile{}), cmp.Or(after.files[path], &inputFile{})
		if oldFile.hash == newFile.hash {
			continue
		}
		if err := errors.Join(oldFile.sumLines(head), newFile.sumLines(head)); err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		changes[path] = newFile.lineSum - oldFile.lineSum
		if changes[path] == 0 { // Lines have only moved.
			changes[path] = binary.BigEndian.Uint64(newFile.hash[:]) - binary.BigEndian.Uint64(oldFile.hash[:])
		}
	}
	return changes, nil
}

// sumLines adds up the hashes of a file's lines. The difference between two such sums depends only on the lines that were
// added and removed. The sum stays zero for a file that is missing or exceeds the limits.
func (f *inputFile) sumLines(head *Commit) error {
	if f.lineSum != 0 || f.hash.IsZero() {
		return nil
	}
	if isPresent, err := head.cache.hasObject(f.hash); !isPresent || err != nil { // The cache may have become shallow.
		return err
	}
	data, err := head.files.clone().readBlob(f.name, f.treeEntry)
	if errors.Is(err, ErrDamagedCache) || isResourceError(err) {
		return err
	}
	for line := range bytes.Lines(data) {
		hash := sha256.Sum256(line)
		f.lineSum += binary.BigEndian.Uint64(hash[:])
	}
	return nil
}
