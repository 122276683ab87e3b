package rollout

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// union returns the manifests of all sets, sorted by file name. If several sets contain a file, the first one wins.
func union(sets ...render.Manifests) render.Manifests {
	var all render.Manifests
	for _, set := range sets {
		all = append(all, withoutFilesOf(set, all)...)
	}
	slices.SortFunc(all, func(a, b render.Manifest) int { return strings.Compare(a.File, b.File) })
	return all
}

// withoutFilesOf returns the manifests in set whose file names do not occur in other.
func withoutFilesOf(set, other render.Manifests) render.Manifests {
	return withoutFiles(set, fileNames(other))
}

// withoutFiles returns the manifests in set whose file names are not listed.
func withoutFiles(set render.Manifests, files []string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return slices.Contains(files, m.File) })
}

// selectFiles returns the manifests in set whose file names are listed.
func selectFiles(set render.Manifests, files []string) render.Manifests {
	return withoutFilesOf(set, withoutFiles(set, files))
}

func fileNames(set render.Manifests) []string {
	names := make([]string, 0, len(set))
	for _, manifest := range set {
		names = append(names, manifest.File)
	}
	return names
}

// containsManifest reports whether set contains a manifest with the same file name and digest.
func containsManifest(set render.Manifests, manifest render.Manifest) bool {
	candidate := set.Of(manifest.File)
	return candidate != nil && candidate.Digest == manifest.Digest
}

// findAPIServerFile returns the file name of the API server's manifest, or an empty string.
func findAPIServerFile(set render.Manifests) string {
	for _, manifest := range set {
		if controlplane.HasComponent(manifest.Pod, controlplane.APIServer) {
			return manifest.File
		}
	}
	return ""
}
