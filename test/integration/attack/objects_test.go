package attack

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// hash names an object, in hex.
type hash string

func (h hash) raw() []byte {
	raw, err := hex.DecodeString(string(h))
	if err != nil || len(raw) != sha1.Size {
		panic("no hash: " + string(h))
	}
	return raw
}

// object is one of the repository's. They are made here byte by byte: git itself refuses to make most of what an attacker would.
type object struct {
	kind string // commit, tree, blob, tag
	data []byte
}

func (o object) hash() hash {
	sum := sha1.New()
	fmt.Fprintf(sum, "%s %d\x00", o.kind, len(o.data))
	sum.Write(o.data)
	return hash(hex.EncodeToString(sum.Sum(nil)))
}

// put writes a loose object, as git does.
func (r *repository) put(kind string, data []byte) hash {
	r.T.Helper()
	o := object{kind, data}
	h := o.hash()
	if _, err := os.Stat(filepath.Join(r.Dir, ".git/objects", string(h[:2]), string(h[2:]))); err != nil {
		r.StoreObject(kind, string(data))
		r.made = append(r.made, o)
	}
	return h
}

func (r *repository) blob(content string) hash { return r.put("blob", []byte(content)) }

// entry is one name in a tree, as it is given: a name may be anything.
type entry struct {
	mode, name string
	hash       hash
}

// The modes of entries.
const (
	plain, executable, link, folder, submodule = "100644", "100755", "120000", "40000", "160000"
)

// tree writes a tree with these entries in this order, without a look at them.
func (r *repository) tree(entries ...entry) hash {
	var b bytes.Buffer
	for _, e := range entries {
		fmt.Fprintf(&b, "%s %s\x00", e.mode, e.name)
		b.Write(e.hash.raw())
	}
	return r.put("tree", b.Bytes())
}

// fleet is a tree by its paths. A value with a hash stands for that object, whatever it is.
type fleet map[string]item

type item struct {
	mode    string // "" is plain
	content string
	hash    hash
}

// with is this fleet with other files besides or instead. The arguments are paths and contents in turn.
func (f fleet) with(pathsAndContents ...string) fleet {
	g := fleet{}
	for name, i := range f {
		g[name] = i
	}
	for i := 0; i < len(pathsAndContents); i += 2 {
		g[pathsAndContents[i]] = item{content: pathsAndContents[i+1]}
	}
	return g
}

func (f fleet) and(name string, i item) fleet {
	g := f.with()
	g[name] = i
	return g
}

func (f fleet) without(prefix string) fleet {
	g := fleet{}
	for name, i := range f {
		if !strings.HasPrefix(name, prefix) {
			g[name] = i
		}
	}
	return g
}

// write writes the fleet's objects and returns its tree.
func (f fleet) write(r *repository) hash {
	below, entries := map[string]fleet{}, []entry{}
	for name, i := range f {
		if first, rest, deeper := strings.Cut(name, "/"); deeper {
			if below[first] == nil {
				below[first] = fleet{}
			}
			below[first][rest] = i
			continue
		}
		e := entry{i.mode, name, i.hash}
		if e.mode == "" {
			e.mode = plain
		}
		if e.hash == "" {
			e.hash = r.blob(i.content)
		}
		entries = append(entries, e)
	}
	for name, f := range below {
		entries = append(entries, entry{folder, name, f.write(r)})
	}
	sorted := func(e entry) string {
		if e.mode == folder {
			return e.name + "/" // git's order
		}
		return e.name
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(sorted(a), sorted(b)) })
	return r.tree(entries...)
}
