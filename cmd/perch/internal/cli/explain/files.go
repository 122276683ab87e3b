package explain

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// files are what a Pod mounts in place of ConfigMaps and Secrets, as text, by volume and path.
func files(m *render.Manifest) map[string]string {
	all := map[string]string{}
	if m == nil {
		return all
	}
	paths := map[string]configmap.Folder{}
	for _, folder := range m.Volumes {
		paths[folder.Path()] = folder
	}
	for _, volume := range m.Pod.Spec.Volumes {
		if volume.HostPath == nil {
			continue
		}
		for _, file := range paths[volume.HostPath.Path].Files {
			all[volume.Name+"/"+file.Path] = shown(file)
		}
	}
	return all
}

// text shows what a terminal would obey, and what cannot be seen, as Go writes it.
func text(data []byte) string {
	if !utf8.Valid(data) || slices.Contains(data, 0) {
		return fmt.Sprintf("%d bytes that are no text\n", len(data))
	}
	var b strings.Builder
	for _, r := range string(data) {
		if r != '\n' && r != '\t' && (sanitize.IsControl(r) || sanitize.IsInvisible(r)) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// DiffFile returns a unified diff of two versions of a file that is safe to print on a terminal.
func DiffFile(name string, before, after []byte) string {
	return udiff.Unified("a/"+name, "b/"+name, text(before), text(after))
}

// fileChanges returns which files change between two manifests, and how. One that is missing mounts none.
func fileChanges(old, next *render.Manifest) (names []string, diff string) {
	before, after := files(old), files(next)
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		was, there := before[name]
		is, stays := after[name]
		if was == is && there == stays {
			continue
		}
		names = append(names, name)
		diff += udiff.Unified("a/"+name, "b/"+name, was, is)
	}
	return names, diff
}

// named puts files in the place of the fields that differ since they do: a folder's name is the digest of its files.
func named(fields, files []string) []string {
	if len(files) == 0 {
		return fields
	}
	fields = slices.DeleteFunc(fields, func(field string) bool {
		return strings.HasPrefix(field, "spec.volumes[") && strings.HasSuffix(field, "].hostPath.path") || strings.HasSuffix(field, configmap.Annotation)
	})
	for i, file := range files {
		if i == maxDifferences {
			return append(fields, fmt.Sprintf("and %d more files", len(files)-i))
		}
		fields = append(fields, "file "+file)
	}
	return fields
}
