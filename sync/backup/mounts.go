package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/temppod"
)

// maxMountEntries limits the search in one mount. No backup could hold more.
const maxMountEntries = archive.MaxFiles + archive.MaxDirectories

// Mount is a path on the host that a container mounts.
type Mount struct {
	// Path is Volume, or the subpath of it that is mounted.
	Path, Volume string
	// RequiredDir is the directory without which the kubelet does not start the Pod, or empty. The kubelet creates the file of a
	// FileOrCreate volume, but not its directory (pkg/volume/hostpath, makeFile).
	RequiredDir string
	// requiresFile is true if the kubelet does not start the Pod without a file at Volume.
	requiresFile bool
	isWritable   bool
	// containerPath is where the container finds Path.
	containerPath string
}

// ListMounts returns the host paths that the containers of the manifests mount, except the files of ConfigMaps and Secrets.
func ListMounts(manifests render.Manifests) (mounts []Mount) {
	for _, manifest := range manifests {
		for _, volume := range manifest.Pod.Spec.Volumes {
			if volume.HostPath == nil || !path.IsAbs(volume.HostPath.Path) || strings.HasPrefix(path.Clean(volume.HostPath.Path), configmap.Root+"/") {
				continue
			}
			for _, container := range listContainers(manifest.Pod) {
				for _, mount := range container.VolumeMounts {
					if mount.Name == volume.Name {
						mounts = append(mounts, newMount(*volume.HostPath, mount))
					}
				}
			}
		}
	}
	return mounts
}

// newMount returns the whole volume for a subPathExpr, which only the kubelet can resolve.
func newMount(volume corev1.HostPathVolumeSource, mount corev1.VolumeMount) Mount {
	m := Mount{
		Path:          path.Join(volume.Path, path.Clean("/"+mount.SubPath)),
		Volume:        path.Clean(volume.Path),
		isWritable:    !mount.ReadOnly,
		containerPath: path.Clean(mount.MountPath),
	}
	switch *cmp.Or(volume.Type, new(corev1.HostPathUnset)) {
	case corev1.HostPathDirectory:
		m.RequiredDir = m.Volume
	case corev1.HostPathFileOrCreate:
		m.RequiredDir = path.Dir(m.Volume)
	case corev1.HostPathFile:
		m.requiresFile = true
	default:
	}
	return m
}

// IsWithin reports whether a clean path is dir or lies below it.
func IsWithin(name, dir string) bool {
	return dir != "" && strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}

// mountSearch finds the files in one mount.
type mountSearch struct {
	Mount
	files  *fileSet
	filter *mountFilter
	// target is Path without any links.
	target string
	// onProgress is called for each entry.
	onProgress func()

	found []archive.File
	dirs  []string
	// entries counts what has been visited, and sizeBytes is the size of the files that were found.
	entries   int
	sizeBytes int64
}

// addMounts adds the files that the Pods mount and that files lacks. The smallest mounts come first, so that one that holds
// data cannot displace a configuration.
func (m *Manager) addMounts(ctx context.Context, files *fileSet, manifests render.Manifests) {
	filter := m.newMountFilter(ctx, manifests)
	var searches []*mountSearch
	for _, mount := range ListMounts(manifests) {
		if slices.ContainsFunc(searches, func(other *mountSearch) bool { return other.Mount == mount }) {
			continue
		}
		search := &mountSearch{Mount: mount, files: files, filter: filter}
		if err := search.runWatched(ctx); err != nil {
			files.omit(mount.Path, err)
			continue
		}
		searches = append(searches, search)
	}
	slices.SortStableFunc(searches, func(a, b *mountSearch) int { return int(a.sizeBytes - b.sizeBytes) })
	for _, search := range searches {
		search.insert()
	}
}

// runWatched runs the search, and gives up if the mount hangs, as it does if it is on the same share as a destination that
// hangs. The search works on a copy, because it may be abandoned.
func (s *mountSearch) runWatched(ctx context.Context) error {
	if s.skips(s.filter.judgePlace(s.Path), s.Path) {
		return nil
	}
	search := *s
	search.files = &fileSet{seen: maps.Clone(s.files.seen), omitted: slices.Clone(s.files.omitted), excluded: slices.Clone(s.files.excluded)}
	finished, err := store.Watch(ctx, s.Path, store.ResponseTimeout, func(_ context.Context, extend func(time.Duration)) (*mountSearch, error) {
		search.onProgress = func() { extend(store.ResponseTimeout) }
		return &search, search.run()
	})
	if finished != nil {
		s.files.omitted = finished.files.omitted
		s.files.excluded = finished.files.excluded
		s.found = finished.found
		s.dirs = finished.dirs
		s.sizeBytes = finished.sizeBytes
	}
	return err
}

func (s *mountSearch) run() error {
	// The container runtime follows the links in the path of a volume, and the kubelet keeps a subpath within its volume.
	volume, err := filepath.EvalSymlinks(s.Volume)
	if err == nil {
		s.target, err = filepath.EvalSymlinks(s.Path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && (temppod.LocalHost{}).IsMissing(s.Path):
		s.keepDirectory()
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return errHidden
	case err != nil:
		return err
	case !IsWithin(s.target, volume):
		return errLinkLeavesMount
	}
	info, err := os.Stat(s.target)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		s.visitFile(os.DirFS(path.Dir(s.target)), path.Base(s.target), s.Path, s.target, info.Mode())
		return nil
	}
	if s.skips(s.filter.judgeDirectory(s.Path, s.target, s.isWritable), s.Path) {
		return nil
	}
	root, err := os.OpenRoot(s.target)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // It is only a directory.
	s.keepDirectory()
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error { return s.visit(root.FS(), name, entry, err) })
}

var (
	errLinkLeavesMount = errors.New("it is a link that leads out of the mount, or nowhere")
	errHidden          = errors.New("it is missing, or hidden from the perch service")
)

// keepDirectory adds the directory without which the kubelet does not start the Pod.
func (s *mountSearch) keepDirectory() {
	if s.RequiredDir != "" {
		s.dirs = append(s.dirs, s.RequiredDir)
	}
}

// keepEmptyLog adds an empty file in the place of a log without which the kubelet does not start the Pod.
func (s *mountSearch) keepEmptyLog() {
	if info, err := os.Stat(s.Volume); s.requiresFile && err == nil && info.Mode().IsRegular() {
		s.found = append(s.found, newFile(s.Volume, info))
	}
}

// visit handles an entry below the mount, whose links cannot lead out of dir.
func (s *mountSearch) visit(dir fs.FS, name string, entry fs.DirEntry, err error) error {
	hostPath := path.Join(s.Path, name)
	target := path.Join(s.target, name)
	s.entries++
	s.onProgress()
	switch {
	case s.entries > maxMountEntries || s.sizeBytes > archive.MaxFilesBytes:
		return errFull
	case err != nil:
		s.files.omit(hostPath, err)
	case name == ".", s.files.seen[hostPath]:
	case !entry.IsDir() && s.skips(s.filter.judgePlace(hostPath), hostPath):
	case entry.IsDir() && s.skips(s.filter.judgeDirectory(hostPath, target, false), hostPath):
		return fs.SkipDir
	case entry.IsDir():
		s.dirs = append(s.dirs, hostPath)
	case entry.Type() == fs.ModeSymlink:
		s.visitLink(dir, hostPath, target)
	default:
		s.visitFile(dir, name, hostPath, target, entry.Type())
	}
	return nil
}

// visitLink saves a link to a file in the same mount as a copy of that file, because the format has no links.
func (s *mountSearch) visitLink(dir fs.FS, hostPath, link string) {
	target, isInMount := s.resolveLink(link)
	if !isInMount {
		s.files.omit(hostPath, errLinkLeavesMount)
		return
	}
	name := path.Clean("./" + strings.TrimPrefix(target, s.target))
	info, err := fs.Stat(dir, name)
	switch {
	case err != nil:
		s.files.omit(hostPath, err)
	case info.IsDir():
		s.files.omit(hostPath, errors.New("it is a link to a directory"))
	default:
		s.visitFile(dir, name, hostPath, target, info.Mode())
	}
}

// resolveLink returns the host path to which a link leads. An absolute link may be written for the container or for the host.
func (s *mountSearch) resolveLink(link string) (target string, isInMount bool) {
	const maxLinks = 40 // This is the limit of Linux (path_resolution(7)).
	for range maxLinks {
		next, err := os.Readlink(link)
		if err != nil {
			break
		}
		parent, _ := filepath.EvalSymlinks(path.Dir(link)) // It exists, because the link does.
		switch {
		case IsWithin(path.Clean(next), s.containerPath) && !IsWithin(path.Clean(next), s.Path):
			link = path.Join(s.target, strings.TrimPrefix(path.Clean(next), s.containerPath))
		case path.IsAbs(next):
			link = next
		default:
			link = parent + "/" + next // Join would drop a link before "..".
		}
	}
	target, err := filepath.EvalSymlinks(link)
	return target, err == nil && IsWithin(target, s.target)
}

func (s *mountSearch) visitFile(dir fs.FS, name, hostPath, target string, mode fs.FileMode) {
	if s.files.seen[hostPath] || s.skips(s.filter.judgeFile(hostPath, target, mode), hostPath) {
		return
	}
	file, err := readFile(dir, name, hostPath)
	if err != nil {
		s.files.omit(hostPath, err)
	} else if !s.skips(s.filter.judgeContent(file.Data), hostPath) {
		s.found = append(s.found, file)
		s.sizeBytes += int64(len(file.Data))
	}
}

// skips records an exclusion, which may be nil, and reports whether there is one.
func (s *mountSearch) skips(e *exclusion, hostPath string) bool {
	switch {
	case e == nil:
		return false
	case e.mayBeNeeded, e.isOwn && hostPath == s.Path:
		s.files.omit(hostPath, errors.New(e.reason))
	case e.reason != "":
		s.files.exclude(hostPath, e.reason)
	}
	if (e.keepsDirectory || e.isLog) && hostPath == s.Path {
		s.keepDirectory()
	}
	if e.isLog && hostPath == s.Path {
		s.keepEmptyLog()
	}
	return true
}

// insert adds what the search has found. Another mount may overlap this one.
func (s *mountSearch) insert() {
	for _, file := range s.found {
		if s.files.seen[file.Path] {
			continue
		}
		if err := s.files.insert(file); errors.Is(err, errFull) {
			s.files.omit(s.Path, fmt.Errorf("in part, because %w", err))
		} else if err != nil {
			s.files.omit(file.Path, err)
		}
	}
	for _, dir := range s.dirs {
		if err := s.files.insertDirectory(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.files.omit(dir, err)
		}
	}
}

// listLogFiles returns the host files to which the flags of the containers send logs.
func listLogFiles(manifests render.Manifests) (files []string) {
	for _, manifest := range manifests {
		for _, container := range listContainers(manifest.Pod) {
			settings := controlplane.ParseSettings(container)
			for _, flag := range settings.Flags() {
				if hostPath, err := controlplane.HostFile(manifest.Pod, container, settings.Get(flag)); err == nil && controlplane.IsLogFlag(flag) {
					files = append(files, hostPath)
				}
			}
		}
	}
	return files
}
