package scaffold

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

// SkippedFile is a file that does not go into the repository. perch will not touch it.
type SkippedFile struct {
	File   string `json:"file"`
	Reason string `json:"why"`
}

// ScanResult is the content of the folder with a node's manifests.
type ScanResult struct {
	Manifests      render.Manifests
	SkippedFiles   []SkippedFile
	CommentedFiles []string // files whose comments a repository does not keep
}

// ScanDir reads the folder as the kubelet does, without the files to leave out. A manifest that perch would refuse to write is an error
// with file, line and field.
func ScanDir(folder, nodeName string, leaveOut []string) (ScanResult, error) {
	scan, err := manifestdir.New(folder).Scan()
	if err != nil {
		return ScanResult{}, err
	}
	var found ScanResult
	var problems []error
	for _, m := range scan.Pods() {
		switch why := cannotBeAdopted(folder, m); {
		case slices.Contains(leaveOut, m.File):
			found.leave(m.File, "as you asked")
		case why != "":
			found.leave(m.File, why)
		default:
			found.Manifests = append(found.Manifests, m)
			problems = append(problems, accepted(folder, nodeName, m))
			if comment.Match(bytes.TrimPrefix(m.Data, []byte(render.UpdateNotice))) {
				found.CommentedFiles = append(found.CommentedFiles, m.File)
			}
		}
	}
	for _, file := range leaveOut {
		if _, err := os.Lstat(filepath.Join(folder, file)); err != nil {
			problems = append(problems, fmt.Errorf("leave out %s: %w", file, err))
		}
	}
	for _, shadow := range scan.Shadows(found.Manifests) {
		problems = append(problems, fmt.Errorf("%s; move the one that is not meant out of the folder", shadow))
	}
	if err := errors.Join(problems...); err != nil {
		return ScanResult{}, err
	}
	others := scan.Foreign(scan.Pods())
	for _, file := range slices.Sorted(maps.Keys(others)) {
		found.leave(file, others[file])
	}
	hidden, err := fs.Glob(os.DirFS(folder), ".*")
	for _, file := range hidden {
		found.leave(file, "the kubelet does not read names that start with a dot")
	}
	return found, err
}

func (f *ScanResult) leave(file, why string) {
	f.SkippedFiles = append(f.SkippedFiles, SkippedFile{file, why})
}

// cannotBeAdopted says why perch could not take over the manifest of a running Pod.
func cannotBeAdopted(folder string, m render.Manifest) string {
	if name := render.FileName(m.Namespace, m.Name); name != m.File {
		also, written := "", metav1.PartialObjectMetadata{}
		if err := yaml.Unmarshal(m.Content(), &written); err == nil && written.Namespace == "" {
			also = "write namespace: " + m.Namespace + " into its metadata and "
		}
		return fmt.Sprintf("perch keeps Pod %s in %s, and the file's name is a part of what the Pod is to the kubelet; "+
			"to take it over %srename the file, which restarts the Pod, and run init again", m, name, also)
	}
	if info, err := os.Lstat(filepath.Join(folder, m.File)); err != nil || !info.Mode().IsRegular() {
		return "is no regular file, and perch replaces no others; put the file itself there, and run init again"
	}
	return ""
}

// accepted returns what perch would refuse to write of a manifest.
func accepted(folder, nodeName string, m render.Manifest) error {
	_, err := podcheck.Check(m.Data, nodeName)
	problems, are := errors.AsType[strictyaml.Problems](err)
	if !are {
		return err
	}
	problems = slices.DeleteFunc(problems, func(p strictyaml.Problem) bool { // perch ran here before
		return p.Field == "metadata.annotations["+render.DigestAnnotation+"]" || p.Field == "metadata.annotations["+render.AttemptAnnotation+"]" ||
			p.Field == "metadata.uid" && m.Stamp.UID != ""
	})
	if len(problems) == 0 {
		return nil
	}
	path := filepath.Join(folder, m.File)
	return fmt.Errorf("%w\nperch would not write this manifest of Pod %s, whether the kubelet runs it or not: mend it in place, which restarts the Pod if it changes what the kubelet reads, "+
		"and run init again; or leave it to the kubelet alone with --leave-out %s", strictyaml.FileProblems{File: path, Problems: problems}, m, m.File)
}

var comment = regexp.MustCompile(`(?m)^\s*#| #`)

// IsEmptyDir reports whether a folder may become a repository: it is missing, or has nothing but Git's own files.
func IsEmptyDir(folder string) (bool, error) {
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != ".git" }), err
}
