// Package nodesource reads the static Pods of a node from its manifest directory, an archive of it, or a staticPodURL.
package nodesource

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// SkippedFile is a file that is not imported into the repository and remains unmanaged.
type SkippedFile struct {
	File   string `json:"file"`
	Reason string `json:"why"`
}

// ScanResult describes the content of a manifest directory.
type ScanResult struct {
	Manifests      render.Manifests
	SkippedFiles   []SkippedFile
	CommentedFiles []string // These files have comments, which the repository does not preserve.
}

// ScanDir reads a manifest directory as the kubelet does, skipping the files in leaveOut. If perch would refuse to write a
// manifest, the error gives its file, line and field.
func ScanDir(dir, nodeName string, leaveOut []string) (ScanResult, error) {
	scan, err := manifestdir.New(dir).Scan()
	if err != nil {
		return ScanResult{}, err
	}
	var result ScanResult
	var problems []error
	for _, m := range scan.Pods() {
		switch reason := explainUnadoptable(dir, m); {
		case slices.Contains(leaveOut, m.File):
			result.skip(m.File, "excluded with --leave-out")
		case reason != "":
			result.skip(m.File, reason)
		default:
			result.Manifests = append(result.Manifests, m)
			problems = append(problems, validateManifest(dir, nodeName, m))
			if commentPattern.Match(bytes.TrimPrefix(m.Data, []byte(render.UpdateNotice))) {
				result.CommentedFiles = append(result.CommentedFiles, m.File)
			}
		}
	}
	for _, file := range leaveOut {
		if _, err := os.Lstat(filepath.Join(dir, file)); err != nil {
			problems = append(problems, fmt.Errorf("leave out %s: %w", file, err))
		}
	}
	for _, shadow := range scan.FindDuplicates(result.Manifests) {
		problems = append(problems, fmt.Errorf("%s; move the unwanted file out of the manifest directory", shadow))
	}
	if err := errors.Join(problems...); err != nil {
		return ScanResult{}, err
	}
	unmanaged := scan.UnmanagedFiles(scan.Pods())
	for _, file := range slices.Sorted(maps.Keys(unmanaged)) {
		result.skip(file, unmanaged[file])
	}
	hidden, err := fs.Glob(os.DirFS(dir), ".*")
	for _, file := range hidden {
		result.skip(file, "the kubelet ignores files whose names start with a dot")
	}
	return result, err
}

func (r *ScanResult) skip(file, reason string) {
	r.SkippedFiles = append(r.SkippedFiles, SkippedFile{File: file, Reason: reason})
}

const notRegularReason = "not a regular file, so perch cannot manage it; replace it with a regular file, and run init again"

// explainUnadoptable returns the reason why perch cannot adopt the manifest of a running Pod, or "" if it can.
func explainUnadoptable(dir string, m render.Manifest) string {
	if name := render.FileName(m.Namespace, m.Name); name != m.File {
		namespaceHint := ""
		var object metav1.PartialObjectMetadata
		if err := yaml.Unmarshal(m.Content(), &object); err == nil && object.Namespace == "" {
			namespaceHint = "add namespace: " + m.Namespace + " to its metadata and "
		}
		return fmt.Sprintf("perch stores Pod %s in %s, and the kubelet treats the file name as part of the Pod's identity; "+
			"to import it, %srename the file (which restarts the Pod), then run init again", m, name, namespaceHint)
	}
	if info, err := os.Lstat(filepath.Join(dir, m.File)); err != nil || !info.Mode().IsRegular() {
		return notRegularReason
	}
	return ""
}

// validateManifest returns an error if perch would refuse to write the manifest.
func validateManifest(dir, nodeName string, m render.Manifest) error {
	_, err := podcheck.Check(m.Data, nodeName)
	problems, ok := errors.AsType[strictyaml.Problems](err)
	if !ok {
		return err
	}
	// Fields that perch itself wrote in an earlier run are not problems.
	problems = slices.DeleteFunc(problems, func(p strictyaml.Problem) bool {
		switch p.Field {
		case "metadata.annotations[" + render.DigestAnnotation + "]", "metadata.annotations[" + render.AttemptAnnotation + "]":
			return true
		case "metadata.uid":
			return m.Stamp.UID != ""
		}
		return false
	})
	if len(problems) == 0 {
		return nil
	}
	path := filepath.Join(dir, m.File)
	return fmt.Errorf("%w\nperch would reject the manifest of Pod %s even if the kubelet accepts it; fix it in place (which may restart the Pod) "+
		"and run init again, or leave it unmanaged with --leave-out %s", strictyaml.FileError{File: path, Problems: problems}, m, m.File)
}

var commentPattern = regexp.MustCompile(`(?m)^\s*#| #`)
