package render

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// source reads the tree: each file once, regular files only, never through a symbolic
// link, and never more than the limits.
//
// Its errors are either badInput, which is the repository's fault, or the tree's own.
type source struct {
	ctx    context.Context
	tree   fs.FS
	limits limits
	files  map[string][]byte
	lists  map[string]map[string]fs.FileMode // of folders, by name
	bytes  int64

	parsed      map[string][]strictyaml.Document // by their texts; see documents
	parsedBytes int
}

func newSource(ctx context.Context, tree fs.FS, l limits) *source {
	return &source{ctx: ctx, tree: tree, limits: l, files: map[string][]byte{}, lists: map[string]map[string]fs.FileMode{}}
}

// badInput is an error that is the repository's fault.
type badInput string

func (e badInput) Error() string { return string(e) }

// kind returns the type of what is at a path; errors.Is(err, fs.ErrNotExist) where nothing is.
// Every folder on the way is looked at, so that no link is followed. Their listings have the names as they are: asked for a name, a disk
// may give one with other letter cases, which is not there for the nodes.
func (s *source) kind(name string) (fs.FileMode, error) {
	if name == "." {
		return fs.ModeDir, nil
	}
	if !fs.ValidPath(name) {
		return 0, badInput(fmt.Sprintf("%q is no path inside the repository", name))
	}
	dir := path.Dir(name)
	if parent, err := s.kind(dir); err != nil {
		return 0, err
	} else if !parent.IsDir() {
		return 0, fs.ErrNotExist
	}
	list, err := s.list(dir)
	if err != nil {
		return 0, err
	}
	switch mode, there := list[path.Base(name)]; {
	case !there:
		return 0, fs.ErrNotExist
	case mode&fs.ModeSymlink != 0:
		return 0, badInput(fmt.Sprintf("%q is a symbolic link; links are not followed: put the file there instead", name))
	case !mode.IsDir() && !mode.IsRegular():
		return 0, badInput(fmt.Sprintf("%q is neither a file nor a folder; submodules are not fetched: commit the files themselves", name))
	default:
		return mode, nil
	}
}

// list returns the types of what is in a folder, by name.
func (s *source) list(dir string) (map[string]fs.FileMode, error) {
	if known, ok := s.lists[dir]; ok {
		return known, nil
	}
	if err := context.Cause(s.ctx); err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(s.tree, dir)
	if err != nil {
		return nil, err
	}
	list := make(map[string]fs.FileMode, len(entries))
	for _, e := range entries {
		list[e.Name()] = e.Type()
	}
	s.lists[dir] = list
	return list, nil
}

// read returns a file's content.
func (s *source) read(name string) ([]byte, error) {
	if data, ok := s.files[name]; ok {
		return data, nil
	}
	mode, err := s.kind(name)
	if err != nil {
		return nil, err
	}
	if mode.IsDir() {
		return nil, badInput(fmt.Sprintf("%q is a folder, not a file", name))
	}
	if len(s.files) >= s.limits.files {
		return nil, badInput(fmt.Sprintf("needs more than %d files", s.limits.files))
	}
	f, err := s.tree.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	left := s.limits.bytes - s.bytes
	data, err := io.ReadAll(io.LimitReader(f, left+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > left {
		return nil, badInput(fmt.Sprintf("needs more than %d bytes of files", s.limits.bytes))
	}
	if why := strictyaml.Pointer(data); why != "" {
		return nil, badInput(fmt.Sprintf("%q %s", name, why))
	}
	s.bytes += int64(len(data))
	s.files[name] = data
	return data, nil
}

// documents parses a text as far as it can. Locating problems asks for the same few texts again and again, so they are cached, up to the size of one
// file in all.
func (s *source) documents(text []byte) []strictyaml.Document {
	if docs, known := s.parsed[string(text)]; known {
		return docs
	}
	if s.parsedBytes += len(text); s.parsed == nil || s.parsedBytes > strictyaml.MaxBytes {
		s.parsed, s.parsedBytes = map[string][]strictyaml.Document{}, len(text)
	}
	docs, _ := strictyaml.Documents(text)
	s.parsed[string(text)] = docs
	return docs
}
