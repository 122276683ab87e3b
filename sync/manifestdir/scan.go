package manifestdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
)

// Scan is a snapshot of the manifest directory as the kubelet reads it.
type Scan struct {
	dir string
	// manifests holds the files that define a Pod, keyed by file name.
	manifests map[string]render.Manifest
	// invalid holds the error for each file that does not define a Pod, keyed by file name.
	invalid map[string]error
	// hasRehearsal is true if the directory contains the manifest of a temporary Pod.
	hasRehearsal bool
	// outdated lists the files that Plan rewrites even if their content is up to date.
	outdated []string
	// edited lists the files that Plan does not rewrite for an outdated stamp alone.
	edited []string
	// latestWaves holds, by file, the wave by which Plan writes a Pod that another one needs.
	latestWaves map[string]int
}

// WithEdits returns a copy of the scan in which the given manifests count as installed although they were edited by hand, and so
// have the stamp of their earlier content.
func (s Scan) WithEdits(edits render.Manifests) Scan {
	s.edited = nil
	for _, edit := range edits {
		s.edited = append(s.edited, edit.File)
	}
	return s
}

// WithOutdated returns a copy of the scan in which the given files are replaced regardless of their content. That restarts
// their Pods.
func (s Scan) WithOutdated(files []string) Scan {
	s.outdated = files
	return s
}

// Scan reads the same files as the kubelet: all entries whose names do not start with a dot, following symbolic links.
// It does not open FIFOs, which would block, and it omits the temporary Pods of a rehearsal.
func (d *Dir) Scan() (Scan, error) {
	if d.ChangeCount == nil {
		return d.scan()
	}
	count := d.ChangeCount()
	if d.lastScan.dir != "" && d.lastChangeCount == count {
		return d.lastScan, nil
	}
	scan, err := d.scan()
	d.lastScan = scan
	d.lastChangeCount = count
	if err != nil {
		d.lastScan = Scan{}
	}
	return scan, err
}

func (d *Dir) scan() (Scan, error) {
	scan := Scan{dir: d.path, manifests: map[string]render.Manifest{}, invalid: map[string]error{}}
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return scan, cmp.Or(d.CheckExists(), fmt.Errorf("read staticPodPath: %w", err))
	}
	previous := d.cache
	d.cache = map[string]cacheEntry{}
	if time.Since(d.cacheResetAt) > cacheTTL {
		previous = nil
		d.cacheResetAt = time.Now()
	}
	for _, entry := range entries {
		if isRehearsalFile(entry.Name()) {
			scan.hasRehearsal = true
			continue
		}
		if strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		manifest, err := d.readManifest(entry.Name(), previous[entry.Name()])
		switch {
		case errors.Is(err, fs.ErrNotExist):
			// The file was just removed or is a dangling link. The kubelet skips both.
			if entry.Type()&fs.ModeSymlink != 0 {
				scan.invalid[entry.Name()] = err
			}
		case entry.Type().IsRegular() && errors.As(err, new(*fs.PathError)):
			// After an I/O error the file's content is unknown, so the scan cannot be trusted.
			return scan, fmt.Errorf("read staticPodPath: %w", err)
		case err != nil:
			scan.invalid[entry.Name()] = err
		default:
			scan.manifests[entry.Name()] = manifest
		}
	}
	return scan, nil
}

// Installed returns the installed versions of the given manifests, including their stamps. Manifests that are not
// installed are omitted.
func (s Scan) Installed(manifests render.Manifests) render.Manifests {
	var found render.Manifests
	for _, manifest := range manifests {
		if onDisk, ok := s.manifests[manifest.File]; ok {
			found = append(found, onDisk)
		}
	}
	return found
}

// Pods returns all Pod manifests in the directory, including unmanaged ones.
func (s Scan) Pods() render.Manifests {
	all := slices.Collect(maps.Values(s.manifests))
	render.Manifests(all).Sort()
	return all
}

// HasOtherPods reports whether the directory contains a Pod manifest other than the given ones.
func (s Scan) HasOtherPods(manifests render.Manifests) bool {
	return slices.ContainsFunc(s.Pods(), func(m render.Manifest) bool { return manifests.Of(m.File) == nil })
}

// HighestAttempt returns the highest perch/attempt of any manifest, or 0 if there is none.
func (s Scan) HighestAttempt() int {
	highest := 0
	for _, manifest := range s.manifests {
		highest = max(highest, manifest.Stamp.Attempt)
	}
	return highest
}

// CheckConflicts returns an error if an unmanaged file occupies the path of one of the manifests. Regular files in
// owned may always be replaced, even if they have been edited.
func (s Scan) CheckConflicts(manifests, owned render.Manifests) error {
	var errs []error
	for _, manifest := range manifests {
		errs = append(errs, s.checkReplaceable(manifest, owned.Of(manifest.File) != nil))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w\nnothing was changed; move the files named above out of %s", err, s.dir)
	}
	return nil
}

// Duplicate is an unmanaged file that defines the same Pod as a managed one.
type Duplicate struct {
	File string
	Pod  string
	Path string
}

func (s Duplicate) String() string {
	return fmt.Sprintf("%s also defines Pod %s: if two files define the same Pod, the kubelet picks one by file name", s.Path, s.Pod)
}

// FindDuplicates returns the other files that define one of the given Pods. On every relist, the kubelet uses the file
// whose name sorts last, so etcd.yaml.bak takes precedence over etcd.yaml.
func (s Scan) FindDuplicates(manifests render.Manifests) []Duplicate {
	var found []Duplicate
	for _, manifest := range manifests {
		for _, file := range slices.Sorted(maps.Keys(s.manifests)) {
			if file != manifest.File && s.manifests[file].String() == manifest.String() {
				found = append(found, Duplicate{File: file, Pod: manifest.String(), Path: filepath.Join(s.dir, file)})
			}
		}
	}
	return found
}

// UnmanagedFiles returns a description of each file that the kubelet reads and that is not among the given manifests,
// keyed by file name.
func (s Scan) UnmanagedFiles(manifests render.Manifests) map[string]string {
	unmanaged := map[string]string{}
	for file, manifest := range s.manifests {
		if manifests.Of(file) == nil {
			unmanaged[file] = "defines Pod " + manifest.String()
		}
	}
	for file, err := range s.invalid {
		if manifests.Of(file) == nil {
			unmanaged[file] = fmt.Sprintf("is not a Pod manifest: %v", err)
		}
	}
	return unmanaged
}

// checkReplaceable returns an error if a manifest's path is occupied by a file that perch must not replace.
func (s Scan) checkReplaceable(manifest render.Manifest, owned bool) error {
	path := filepath.Join(s.dir, manifest.File)
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("inspect %s: %w", path, err)
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s conflicts with Pod %s: it is not a regular file (%s)", path, manifest.String(), info.Mode().Type())
	}
	found, isPod := s.manifests[manifest.File]
	definesSamePod := isPod && found.String() == manifest.String()
	switch {
	case owned || definesSamePod:
		return nil
	case isPod:
		return fmt.Errorf("%s conflicts with Pod %s: it defines Pod %s", path, manifest.String(), found.String())
	default:
		return fmt.Errorf("%s conflicts with Pod %s: it is not a Pod manifest (%w)", path, manifest.String(), s.invalid[manifest.File])
	}
}
