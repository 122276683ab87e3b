package explain

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// listMountedFiles returns the ConfigMap and Secret files that a Pod mounts, keyed by volume name and path. A nil manifest
// has no files.
func listMountedFiles(m *render.Manifest) map[string]*configmap.File {
	files := map[string]*configmap.File{}
	if m == nil {
		return files
	}
	dirsByPath := map[string]configmap.Directory{}
	for _, dir := range m.Volumes {
		dirsByPath[dir.Path()] = dir
	}
	for _, volume := range m.Pod.Spec.Volumes {
		if volume.HostPath == nil {
			continue
		}
		for _, file := range dirsByPath[volume.HostPath.Path].Files {
			files[volume.Name+"/"+file.Path] = &file
		}
	}
	return files
}

// escapeContent makes data safe to print on a terminal. It replaces control and invisible characters with Go escape
// sequences, and binary data with a placeholder.
func escapeContent(data []byte) string {
	if !utf8.Valid(data) || slices.Contains(data, 0) {
		return fmt.Sprintf("binary data (%d bytes)\n", len(data))
	}
	var b strings.Builder
	for _, r := range string(data) {
		isWhitespace := r == '\n' || r == '\t'
		isUnprintable := sanitize.IsControl(r) || sanitize.IsInvisible(r)
		if isUnprintable && !isWhitespace {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// DiffFile returns a unified diff of two versions of a file. The diff is safe to print on a terminal.
func DiffFile(name string, before, after []byte) string {
	return udiff.Unified("a/"+name, "b/"+name, escapeContent(before), escapeContent(after))
}

// diffMountedFiles returns the names and a unified diff of the mounted files that differ between two manifests. Either
// manifest can be nil.
func diffMountedFiles(current, desired *render.Manifest) (names []string, diff string) {
	before := listMountedFiles(current)
	after := listMountedFiles(desired)
	union := maps.Clone(before)
	maps.Copy(union, after)
	for _, name := range slices.Sorted(maps.Keys(union)) {
		if reflect.DeepEqual(before[name], after[name]) {
			continue
		}
		oldContent, newContent := redactFiles(before[name], after[name])
		if oldContent == newContent && before[name] != nil && after[name] != nil {
			continue
		}
		names = append(names, name)
		diff += udiff.Unified("a/"+name, "b/"+name, oldContent, newContent)
	}
	return names, diff
}

// replaceVolumeFields replaces the fields that changed only because mounted files changed with the names of those
// files. Such fields change because a volume directory is named after the digest of its files.
func replaceVolumeFields(fields, files []string) []string {
	if len(files) == 0 {
		return fields
	}
	fields = slices.DeleteFunc(fields, func(field string) bool {
		isHostPath := strings.HasPrefix(field, "spec.volumes[") && strings.HasSuffix(field, "].hostPath.path")
		return isHostPath || strings.HasSuffix(field, configmap.Annotation)
	})
	for i, file := range files {
		if i == maxDifferences {
			return append(fields, fmt.Sprintf("and %d more files", len(files)-i))
		}
		fields = append(fields, "file "+file)
	}
	return fields
}
