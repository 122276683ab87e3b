// Package clusterdir reads one cluster of a repository that holds more than that: other clusters, or the work of other teams.
//
// A cluster is the directory of a fleet file. Everything that reads a fleet repository gets that directory as its file
// system, so its paths are those of the fleet file. Names that start with ".." reach the rest of the repository.
package clusterdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// Root is the directory of a fleet file at the root of its repository.
const Root = ""

// Open returns the directory of a cluster as a file system. The directory must be a result of Clean.
func Open(repository fs.FS, dir string) fs.FS {
	if dir == Root {
		return repository
	}
	return dirFS{repository: repository, dir: dir}
}

// dirFS is a subdirectory. Unlike the result of fs.Sub, it accepts names that lead to other parts of the repository. The
// repository rejects those that leave it.
type dirFS struct {
	repository fs.FS
	dir        string
}

func (d dirFS) Open(name string) (fs.File, error) { return d.repository.Open(path.Join(d.dir, name)) }

func (d dirFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return fs.ReadDir(d.repository, path.Join(d.dir, name))
}

func (d dirFS) Stat(name string) (fs.FileInfo, error) {
	return fs.Stat(d.repository, path.Join(d.dir, name))
}

// Clean returns the canonical form of a directory that a user has written, such as ./clusters/prod/.
func Clean(dir string) (string, error) {
	cleaned := path.Clean(dir)
	switch {
	case cleaned == ".":
		return Root, nil
	case path.IsAbs(dir):
		return "", fmt.Errorf("%q must be relative to the root of the repository", dir)
	case !fs.ValidPath(cleaned):
		return "", fmt.Errorf("%q is outside the repository", dir)
	case strings.Contains(dir, `\`) || strings.ContainsFunc(dir, sanitize.IsControl):
		return "", fmt.Errorf("%q must be a slash-separated path", dir)
	case path.Base(cleaned) == nodeselect.File:
		return "", fmt.Errorf("%q must be the directory of the fleet file, %q", dir, path.Dir(cleaned))
	}
	return cleaned, nil
}

// FleetFile returns the path of a cluster's fleet file in its repository.
func FleetFile(dir string) string { return path.Join(dir, nodeselect.File) }

// NewScope returns the scope of a cluster, or nil for Root, where every commit counts.
func NewScope(dir string) *gitsrc.Scope {
	if dir == Root {
		return nil
	}
	return newScope(dir)
}

func newScope(dir string) *gitsrc.Scope {
	return gitsrc.NewScope(func(ctx context.Context, repository fs.FS) ([]string, error) { return ListInputs(ctx, repository, dir) })
}

// ListInputs returns the sorted paths in the repository that can affect any node of a cluster: the fleet file, the
// files of its agent settings, and all that its overlays read or look for. If the fleet file is missing or invalid, it is
// the only one.
func ListInputs(ctx context.Context, repository fs.FS, dir string) ([]string, error) {
	tree := Open(repository, dir)
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	fleet, _ := nodeselect.Parse(data) //nolint:errcheck // An invalid fleet file has no overlays.
	names, err := render.ListInputs(ctx, tree, fleet.OverlayPaths())
	if err != nil {
		return nil, err
	}
	paths := []string{FleetFile(dir)}
	for _, name := range slices.Concat(names, render.ListAgentFiles(fleet)) {
		if name := path.Join(dir, name); fs.ValidPath(name) {
			paths = append(paths, name)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}
