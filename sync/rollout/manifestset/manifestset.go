// Package manifestset finds, compares and combines the manifests of a node. It performs no I/O.
package manifestset

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
)

// Union returns the manifests of all sets, sorted by file name. If several sets contain a file, the first one wins.
func Union(sets ...render.Manifests) render.Manifests {
	var all render.Manifests
	for _, set := range sets {
		all = append(all, WithoutFilesOf(set, all)...)
	}
	slices.SortFunc(all, func(a, b render.Manifest) int { return strings.Compare(a.File, b.File) })
	return all
}

// WithoutFilesOf returns the manifests in set whose file names do not occur in other.
func WithoutFilesOf(set, other render.Manifests) render.Manifests {
	return WithoutFiles(set, Files(other))
}

// WithoutFiles returns the manifests in set whose file names are not listed.
func WithoutFiles(set render.Manifests, files []string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return slices.Contains(files, m.File) })
}

// SelectFiles returns the manifests in set whose file names are listed.
func SelectFiles(set render.Manifests, files []string) render.Manifests {
	return WithoutFilesOf(set, WithoutFiles(set, files))
}

// Files returns the file names of a set.
func Files(set render.Manifests) []string {
	names := make([]string, 0, len(set))
	for _, manifest := range set {
		names = append(names, manifest.File)
	}
	return names
}

// Contains reports whether set contains a manifest with the same file name and digest.
func Contains(set render.Manifests, manifest render.Manifest) bool {
	candidate := set.Of(manifest.File)
	return candidate != nil && candidate.Digest == manifest.Digest
}

// IsInAny reports whether one of the sets contains a manifest.
func IsInAny(sets []render.Manifests, manifest render.Manifest) bool {
	return slices.ContainsFunc(sets, func(set render.Manifests) bool { return Contains(set, manifest) })
}
