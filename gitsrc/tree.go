package gitsrc

import (
	"bytes"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// treeEntry is an entry of a tree object.
type treeEntry struct {
	name string
	mode gitMode
	hash plumbing.Hash
}

// gitMode is the mode of a tree entry as stored by Git.
type gitMode uint32

func (m gitMode) fileType() gitMode { return m & 0o170000 }
func (m gitMode) isDir() bool       { return m.fileType() == 0o040000 }
func (m gitMode) isRegular() bool   { return m.fileType() == 0o100000 }
func (m gitMode) isSymlink() bool   { return m.fileType() == 0o120000 }
func (m gitMode) isSubmodule() bool { return m.fileType() == 0o160000 }

// isBlob reports whether the entry refers to a blob.
func (m gitMode) isBlob() bool { return m.isRegular() || m.isSymlink() }

// fsMode returns the equivalent mode in the read-only file system.
func (m gitMode) fsMode() fs.FileMode {
	switch {
	case m.isDir():
		return fs.ModeDir | 0o555
	case m.isRegular() && m&0o111 != 0:
		return 0o555
	case m.isRegular():
		return 0o444
	case m.isSymlink():
		return fs.ModeSymlink | 0o777
	}
	return fs.ModeIrregular
}

// parseTree parses a tree object, which is a sequence of "<octal mode> <name>\0<20-byte hash>" entries. go-git's parser
// is too lenient: for example, it accepts duplicate names, for which Git and a reviewer might see different files.
func parseTree(data []byte) ([]treeEntry, error) {
	var entries []treeEntry
	names := map[string]bool{}
	for len(data) > 0 {
		head, rest, ok := bytes.Cut(data, []byte{0})
		mode, name, hasName := strings.Cut(string(head), " ")
		bits, err := strconv.ParseUint(mode, 8, 32)
		hasHash := ok && len(rest) >= len(plumbing.Hash{})
		if !hasHash || !hasName || err != nil {
			return entries, fmt.Errorf("malformed tree object after %d entries", len(entries))
		}
		if names[name] {
			return entries, fmt.Errorf("duplicate entry %q", name)
		}
		names[name] = true
		e := treeEntry{name: name, mode: gitMode(bits)}
		data = rest[copy(e.hash[:], rest):]
		entries = append(entries, e)
	}
	return entries, nil
}

// describeUnsafeName returns the reason why a name is unsafe to use in a path, a log line or an archive. It returns an
// empty string if the name is safe.
func describeUnsafeName(name string) string {
	switch {
	case name == "":
		return "is empty"
	case name == "." || name == "..":
		return "refers to another directory"
	case strings.EqualFold(name, ".git"), strings.EqualFold(name, "git~1"):
		// "git~1" is the short name of ".git" on Windows. Git rejects both (is_ntfs_dotgit in path.c).
		return "is reserved by Git"
	case strings.HasPrefix(name, "/"):
		return "is absolute"
	case strings.ContainsAny(name, `/\`):
		return "contains a slash or backslash"
	case !utf8.ValidString(name):
		return "is not valid UTF-8"
	case strings.ContainsFunc(name, sanitize.IsControl):
		return "contains control characters"
	case strings.ContainsFunc(name, sanitize.IsInvisible):
		return "contains invisible or bidirectional control characters"
	}
	return ""
}
