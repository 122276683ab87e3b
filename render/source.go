package render

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// treeReader reads files from the tree within the limits. It reads each file once, reads only regular files, and never
// follows symbolic links.
//
// It returns an inputError for problems with the content of the repository. Other errors come from the tree.
type treeReader struct {
	ctx    context.Context
	tree   fs.FS
	limits limits
	files  map[string][]byte
	// listings caches the entry types of each directory by name.
	listings  map[string]map[string]fs.FileMode
	readBytes int64

	// parsed caches the results of parseDocuments by input.
	parsed      map[string][]strictyaml.Document
	parsedBytes int

	// cache is the zero value outside a Batch.
	cache contentCache

	// fleet is the parsed fleet file, which is loaded on first use.
	fleet *nodeselect.Fleet
}

func newTreeReader(ctx context.Context, tree fs.FS, l limits) *treeReader {
	return &treeReader{ctx: ctx, tree: tree, limits: l, files: map[string][]byte{}, listings: map[string]map[string]fs.FileMode{}}
}

// inputError is an error caused by the content of the repository.
type inputError string

func (e inputError) Error() string { return string(e) }

// fileType returns the type of the entry at name, or fs.ErrNotExist if there is none. It checks every parent directory,
// so that no symbolic link is followed. It uses directory listings because a case-insensitive file system would find a
// name with different case, which does not exist on the nodes.
func (s *treeReader) fileType(name string) (fs.FileMode, error) {
	if name == "." {
		return fs.ModeDir, nil
	}
	if path.Base(name) == ".." {
		return fs.ModeDir, s.checkParentDirectory(name)
	}
	if _, rest := cutParents(name); !fs.ValidPath(rest) {
		return 0, inputError(fmt.Sprintf("%q is not a valid path inside the repository", name))
	}
	dir := path.Dir(name)
	if parent, err := s.fileType(dir); err != nil {
		return 0, err
	} else if !parent.IsDir() {
		return 0, fs.ErrNotExist
	}
	list, err := s.listDirectory(dir)
	if err != nil {
		return 0, err
	}
	switch mode, exists := list[path.Base(name)]; {
	case !exists:
		return 0, fs.ErrNotExist
	case mode&fs.ModeSymlink != 0:
		return 0, inputError(fmt.Sprintf("%q is a symbolic link, and links are not followed: replace it with the file", name))
	case !mode.IsDir() && !mode.IsRegular():
		return 0, inputError(fmt.Sprintf("%q is neither a file nor a directory; submodules are not fetched: commit the files directly", name))
	default:
		return mode, nil
	}
}

// errOutsideRepository is returned for a name that leaves both the tree and its repository.
const errOutsideRepository = inputError("is outside the repository")

// checkParentDirectory returns an error unless the tree provides a directory above its root, such as "../..".
func (s *treeReader) checkParentDirectory(dir string) error {
	_, err := s.listDirectory(dir)
	if errors.Is(err, fs.ErrInvalid) || errors.Is(err, fs.ErrNotExist) {
		return errOutsideRepository
	}
	return err
}

// cutParents splits a clean path into the number of its leading ".." elements and the rest.
func cutParents(name string) (levels int, rest string) {
	for ; name == ".." || strings.HasPrefix(name, "../"); levels++ {
		name = path.Clean("./" + name[len(".."):])
	}
	return levels, name
}

// isInside reports whether a clean path is below a directory.
func isInside(name, dir string) bool {
	rest, hasPrefix := strings.CutPrefix(name, dir+"/")
	levels, _ := cutParents(rest)
	return (hasPrefix || dir == ".") && levels == 0
}

// listDirectory returns the types of a directory's entries by name.
func (s *treeReader) listDirectory(dir string) (map[string]fs.FileMode, error) {
	if cached, ok := s.listings[dir]; ok {
		return cached, nil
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
	s.listings[dir] = list
	return list, nil
}

// readFile returns the content of a file.
func (s *treeReader) readFile(name string) ([]byte, error) {
	if data, ok := s.files[name]; ok {
		return data, nil
	}
	mode, err := s.fileType(name)
	if err != nil {
		return nil, err
	}
	if mode.IsDir() {
		return nil, inputError(fmt.Sprintf("%q is a directory, not a file", name))
	}
	if len(s.files) >= s.limits.maxFiles {
		return nil, inputError(fmt.Sprintf("exceeds the limit of %d files", s.limits.maxFiles))
	}
	f, err := s.tree.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	remaining := s.limits.maxReadBytes - s.readBytes
	data, err := io.ReadAll(io.LimitReader(f, remaining+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > remaining {
		return nil, inputError(fmt.Sprintf("total file size exceeds %d bytes", s.limits.maxReadBytes))
	}
	if reason := strictyaml.DescribeLFSPointer(data); reason != "" {
		return nil, inputError(fmt.Sprintf("%q %s", name, reason))
	}
	s.readBytes += int64(len(data))
	s.files[name] = data
	return data, nil
}

// parseDocuments returns the documents in text that precede any syntax error. Locating problems parses the same few
// files repeatedly, so results are cached for up to strictyaml.MaxBytes of input in total.
func (s *treeReader) parseDocuments(text []byte) []strictyaml.Document {
	if docs, ok := s.parsed[string(text)]; ok {
		return docs
	}
	if s.parsedBytes += len(text); s.parsed == nil || s.parsedBytes > strictyaml.MaxBytes {
		s.parsed = map[string][]strictyaml.Document{}
		s.parsedBytes = len(text)
	}
	docs, _ := strictyaml.ParseDocuments(text)
	s.parsed[string(text)] = docs
	return docs
}
