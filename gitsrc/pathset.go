package gitsrc

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// pathSet is a set of paths, arranged as a tree. Each directory remembers its last digest, so that the digest of a similar
// commit costs only the directories that differ.
type pathSet struct {
	children map[string]*pathSet

	lastTree   plumbing.Hash
	lastDigest string
}

func newPathSet(paths []string) *pathSet {
	root := &pathSet{}
	for _, path := range paths {
		node := root
		for name := range strings.SplitSeq(path, "/") {
			if node.children == nil {
				node.children = map[string]*pathSet{}
			}
			if node.children[name] == nil {
				node.children[name] = &pathSet{}
			}
			node = node.children[name]
		}
	}
	return root
}

// emptyDigest is the digest of a commit that has none of the paths.
const emptyDigest = ""

// digest identifies the content and type of the entries at the paths below a tree. The other entries of a directory have
// no effect, and a directory that has none of the paths counts as missing. No file is read.
//
// Content IDs are derived from the result, so the way it is computed must not change.
func (s *pathSet) digest(files *treeFS, tree plumbing.Hash) (string, error) {
	if tree == s.lastTree {
		return s.lastDigest, nil
	}
	entries, err := files.readTree(".", tree)
	var listing []byte
	if isInvalid := errors.As(err, new(*LimitError)) || errors.As(err, new(*malformedTreeError)); isInvalid {
		// Whoever reads the directory reports the problem.
		listing = fmt.Appendf(listing, "invalid %s", tree)
	} else if err != nil {
		return "", err
	}
	found := map[string]treeEntry{}
	for _, e := range entries {
		if s.children[e.name] != nil {
			found[e.name] = e
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		e := found[name]
		content := e.hash.String()
		if e.mode.isDir() {
			if content, err = s.children[name].digest(files, e.hash); err != nil {
				return "", err
			}
		}
		if content != emptyDigest {
			listing = fmt.Appendf(listing, "%o %s %s\x00", e.mode.fileType(), content, name)
		}
	}
	s.lastTree = tree
	s.lastDigest = emptyDigest
	if len(listing) > 0 {
		sum := sha256.Sum256(listing)
		s.lastDigest = hex.EncodeToString(sum[:])
	}
	return s.lastDigest, nil
}

// digestOf returns the digest of the paths in a commit's root directory.
func (s *pathSet) digestOf(c *Commit) (string, error) {
	return readEntry(c.files, "readdir", ".", func(root treeEntry) (string, error) { return s.digest(c.files, root.hash) })
}
