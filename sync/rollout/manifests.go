package rollout

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
)

// union returns the manifests of all sets, sorted by file; of one file, the first set's.
func union(sets ...render.Manifests) render.Manifests {
	var all render.Manifests
	for _, set := range sets {
		all = append(all, without(set, all)...)
	}
	slices.SortFunc(all, func(a, b render.Manifest) int { return strings.Compare(a.File, b.File) })
	return all
}

// without returns the manifests of a set whose files are not in another one.
func without(set, other render.Manifests) render.Manifests { return besides(set, files(other)) }

// besides returns a set without some files.
func besides(set render.Manifests, files []string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return slices.Contains(files, m.File) })
}

// only returns those of a set that are of some files.
func only(set render.Manifests, files []string) render.Manifests {
	return without(set, besides(set, files))
}

func files(set render.Manifests) []string {
	names := make([]string, 0, len(set))
	for _, manifest := range set {
		names = append(names, manifest.File)
	}
	return names
}
