package gitsrc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
)

// Identify sets Graph.Inputs and GraphCommit.Changes in a graph of head. It omits the commits whose files are invalid or have
// not been fetched.
func (s *Scope) Identify(ctx context.Context, head *Commit, graph *Graph) (err error) {
	defer recoverPanic(&err)
	r := inputReader{scope: s, head: head, versions: map[string]*inputVersion{}, lineSums: map[plumbing.Hash]uint64{}}
	graph.Inputs = map[string]string{}
	for _, hash := range graph.listDepthFirst() {
		id, err := r.identify(ctx, hash, graph.Commits[hash].Tree)
		if err != nil {
			return err
		}
		if id != "" {
			graph.Inputs[hash] = id
		}
	}
	for hash, commit := range graph.Commits {
		if len(commit.Parents) == 0 {
			continue
		}
		before, after := r.versions[graph.Inputs[commit.Parents[0]]], r.versions[graph.Inputs[hash]]
		if before == nil || after == nil || before == after {
			continue
		}
		if commit.Changes, err = r.compare(before, after); err != nil {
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

// inputReader reads the inputs of the ancestors of one commit.
type inputReader struct {
	scope    *Scope
	head     *Commit
	versions map[string]*inputVersion
	last     *inputVersion
	lineSums map[plumbing.Hash]uint64
}

// inputVersion is one version of the files in a scope.
type inputVersion struct {
	inputs
	id    string
	files *treeFS
	// blobs holds the entries at those paths that are files.
	blobs map[string]treeEntry
}

// identify returns the ID of a commit's inputs, or an empty string. The tree is empty for a commit outside the graph.
func (r *inputReader) identify(ctx context.Context, hash, tree string) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if tree == "" || r.head.cache.shallow != nil {
		if hasFiles, err := r.head.hasFiles(hash); !hasFiles || err != nil {
			return "", err
		}
	}
	if r.last != nil && plumbing.IsHash(tree) {
		if digest, err := r.last.set.digest(r.head.files.clone(), plumbing.NewHash(tree)); err == nil && digest == r.last.digest {
			return r.last.id, nil
		}
	}
	commit, err := r.head.readAncestor(hash)
	if err != nil {
		return "", err
	}
	found, err := r.scope.findInputs(ctx, commit)
	if isContentError(err) || isInvalidContent(ctx, err) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	id := "inputs:" + found.digest // The digest is empty if none of the files exists.
	if r.versions[id] == nil {
		version := &inputVersion{inputs: found, id: id, files: commit.files.clone()}
		if version.blobs, err = listBlobs(commit.files, found.paths); err != nil {
			return "", err
		}
		r.versions[id] = version
	}
	r.last = r.versions[id]
	return id, nil
}

func listBlobs(files *treeFS, paths []string) (map[string]treeEntry, error) {
	blobs := map[string]treeEntry{}
	for _, path := range paths {
		entry, err := files.lookup(path)
		if errors.Is(err, ErrDamagedCache) {
			return nil, err
		}
		if err == nil && entry.mode.isBlob() {
			blobs[path] = entry
		}
	}
	return blobs, nil
}

// compare returns the value of GraphCommit.Changes for a commit that replaces one version with another.
func (r *inputReader) compare(before, after *inputVersion) (map[string]uint64, error) {
	changes := map[string]uint64{}
	for _, path := range slices.Concat(before.paths, after.paths) {
		oldBlob, newBlob := before.blobs[path].hash, after.blobs[path].hash
		if oldBlob == newBlob {
			continue
		}
		oldSum, oldErr := r.sumLines(before, path)
		newSum, newErr := r.sumLines(after, path)
		if err := errors.Join(oldErr, newErr); err != nil {
			return nil, err
		}
		changes[path] = newSum - oldSum
		if newSum == oldSum { // Lines have only moved.
			changes[path] = binary.BigEndian.Uint64(newBlob[:]) - binary.BigEndian.Uint64(oldBlob[:])
		}
	}
	return changes, nil
}

// sumLines adds up the hashes of a file's lines. The difference between two such sums depends only on the lines that were
// added and removed. The sum is zero for a file that is missing or exceeds the limits.
func (r *inputReader) sumLines(version *inputVersion, path string) (uint64, error) {
	entry, exists := version.blobs[path]
	if sum, isCached := r.lineSums[entry.hash]; isCached || !exists {
		return sum, nil
	}
	data, err := version.files.clone().readBlob(path, entry)
	if errors.Is(err, ErrDamagedCache) || isResourceError(err) {
		return 0, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	var sum uint64
	for line := range bytes.Lines(data) {
		hash := sha256.Sum256(line)
		sum += binary.BigEndian.Uint64(hash[:])
	}
	r.lineSums[entry.hash] = sum
	return sum, nil
}
