package gitsrc

import (
	"bytes"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// treeObject writes a tree as git stores it, of "mode name" each.
func treeObject(entries ...string) []byte {
	var b bytes.Buffer
	for i, e := range entries {
		b.WriteString(e + "\x00" + strings.Repeat(string(rune('a'+i)), 20))
	}
	return b.Bytes()
}

// A tree object is refused, or go-git reads the same in it; and what a folder of it lists can be a path of this node.
func FuzzTree(f *testing.F) {
	for _, name := range []string{"plain", "..", ".", ".git", ".GIT", "/etc/passwd", "a/b", `a\b`, "a\x1b[31m", "a\nb", "a\xff", "", "a\u0085", "a\u202eb", "perch.yaml"} {
		f.Add(treeObject("100644 "+name, "40000 other"))
	}
	f.Add(treeObject("100644 a", "100755 a"))
	f.Add(treeObject("rw-r--r-- a"))
	f.Add(treeObject("20644 a", "120000 link", "160000 sub", "100755 run", "0040000 zero"))
	f.Add([]byte("100644 a\x00123"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := parseTree(data)
		for _, e := range entries {
			plainName(t, e.name)
		}
		if err != nil {
			return
		}
		sameAsGoGit(t, data, entries)
		walkEntries(t, entries)
	})
}

// plainName holds a name that is not refused to what plain means.
func plainName(t *testing.T, name string) {
	t.Helper()
	if describeUnsafeName(name) != "" {
		return
	}
	if !fs.ValidPath(name) || !filepath.IsLocal(name) || path.Base(name) != name || filepath.Join("x", name) != "x/"+name || name == "." ||
		strings.ToLower(name) == ".git" || strings.Contains(name, `\`) || strings.ContainsFunc(name, unicode.IsControl) {
		t.Errorf("the name %q was not refused", name)
	}
}

func sameAsGoGit(t *testing.T, data []byte, entries []treeEntry) {
	t.Helper()
	var stored plumbing.MemoryObject
	stored.SetType(plumbing.TreeObject)
	if _, err := stored.Write(data); err != nil {
		t.Fatal(err)
	}
	var theirs object.Tree
	if err := theirs.Decode(&stored); err != nil {
		return // it is stricter about modes
	}
	if len(theirs.Entries) != len(entries) {
		t.Fatalf("go-git reads %d entries, we read %d", len(theirs.Entries), len(entries))
	}
	for i, e := range entries {
		known := e.mode.isDir() || e.mode.isBlob() || e.mode.isSubmodule() // others we refuse, and go-git takes for submodules
		if o := theirs.Entries[i]; o.Name != e.name || o.Hash != e.hash || known && gitMode(o.Mode).fileType() != e.mode.fileType() {
			t.Errorf("go-git reads %v, we read %v", o, e)
		}
	}
}

// walkEntries walks a file system whose every folder holds these entries: itself, without end.
func walkEntries(t *testing.T, entries []treeEntry) {
	t.Helper()
	files := &treeFS{root: treeEntry{name: ".", mode: 0o040000}, limits: Limits{}.withDefaults(), dirs: map[plumbing.Hash][]treeEntry{{}: entries}}
	for _, e := range entries {
		files.dirs[e.hash] = entries
	}
	list, err := files.ReadDir(".")
	if err != nil {
		if len(entries) > 0 && !slices.ContainsFunc(entries, func(e treeEntry) bool { return describeUnsafeName(e.name) != "" }) {
			t.Errorf("plain names are not listed: %v", err)
		}
		return
	}
	if len(list) != len(entries) || !slices.IsSortedFunc(list, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) }) {
		t.Errorf("%d entries are listed as %v", len(entries), list)
	}
	for _, e := range list {
		plainName(t, e.Name())
		deep := strings.Repeat(e.Name()+"/", 40) + e.Name()
		if _, err := files.lookup(deep); err == nil {
			t.Errorf("%q is deeper than every limit, and was found", deep)
		}
		if e.Type().IsRegular() {
			continue
		}
		if _, err := files.ReadDir(e.Name()); (err == nil) != e.IsDir() {
			t.Errorf("%s: listed: %v", fs.FormatDirEntry(e), err)
		}
		if _, err := files.lookup(e.Name()); (err == nil) != e.IsDir() {
			t.Error(fmt.Errorf("%s is found: %w", fs.FormatDirEntry(e), err))
		}
	}
}
