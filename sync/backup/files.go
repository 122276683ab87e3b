package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/selinux"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

const (
	// maxFileBytes is far above the size of any configuration or key.
	maxFileBytes = 4 << 20
	// maxParsedBytes limits the files that are searched for the names of other files.
	maxParsedBytes = 256 << 10
	// maxReferenceDepth covers an admission configuration that names a plugin's configuration, which names a kubeconfig,
	// which names a key.
	maxReferenceDepth = 3
)

// keySuffixes maps the end of the name of a certificate or public key to that of its private key. No flag names the key of
// kubeadm's etcd CA or front proxy CA.
var keySuffixes = map[string]string{".crt": ".key", ".pub": ".key", ".pem": "-key.pem"}

// fileSet holds the files of a backup.
type fileSet struct {
	// locate maps a host path in a manifest to the place where this process finds it.
	locate func(string) string
	// settingsDir holds the decrypted credentials of the settings from Git.
	settingsDir string

	list        []archive.File
	directories map[string]archive.Directory
	// kubeletFiles lists the files that the kubelet's settings name.
	kubeletFiles []string
	// labels is nil unless SELinux is enabled.
	labels *archive.SELinux
	// omitted lists what a new machine may miss, and excluded what it does not need. Each entry includes the reason.
	omitted, excluded []string
	seen              map[string]bool
	// sizeBytes is the size of the files, and indexBytes that of their names and those of the directories.
	sizeBytes, indexBytes int64
}

// collectFiles returns the manifests, their ConfigMap and Secret files, and the host files that their flags name, directly
// or through a configuration file. It adds the kubelet's files, and then whatever else the Pods mount, so that the limits
// cannot cost the control plane a key.
func (m *Manager) collectFiles(ctx context.Context, manifests render.Manifests) *fileSet {
	files := &fileSet{locate: m.locateFile, seen: map[string]bool{}, directories: map[string]archive.Directory{}}
	files.settingsDir = filepath.Join(m.StateDir, state.SettingsDir)
	if m.Host.HasSELinux {
		files.labels = &archive.SELinux{ContainerFiles: []string{}}
	}
	manifests = slices.Clone(manifests)
	slices.SortStableFunc(manifests, func(a, b render.Manifest) int {
		return len(controlplane.Detect(b.Pod)) - len(controlplane.Detect(a.Pod))
	})
	for _, manifest := range manifests {
		files.addManifest(filepath.Join(m.ManifestDir, manifest.File), manifest)
		for _, container := range listContainers(manifest.Pod) {
			files.addFlags(manifest.Pod, container)
		}
		for _, volume := range manifest.Pod.Spec.Volumes {
			if volume.HostPath != nil && strings.HasPrefix(path.Clean(volume.HostPath.Path), configmap.Root+"/") {
				files.addVolume(path.Clean(volume.HostPath.Path))
			}
		}
	}
	for _, file := range m.Host.Files {
		files.add(file)
	}
	files.addKubeletFiles(m.Host)
	if m.Host.DropInDir != "" {
		files.addDropIns(m.Host.DropInDir)
	}
	m.addMounts(ctx, files, manifests)
	files.omitted = shorten(files.omitted)
	files.excluded = shorten(files.excluded)
	return files
}

func listContainers(pod *corev1.Pod) []corev1.Container {
	return slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
}

// locateFile returns the place of a host path, which differs only for volumes if state.volumes is set.
func (m *Manager) locateFile(hostPath string) string {
	if IsWithin(hostPath, configmap.Root) {
		return m.Volumes.Path(strings.TrimPrefix(hostPath, configmap.Root))
	}
	return hostPath
}

// addManifest adds a manifest. An inactive stand-in has no file, but a new machine needs it until the cluster runs its Pod.
func (s *fileSet) addManifest(hostPath string, manifest render.Manifest) {
	if _, err := os.Lstat(hostPath); !errors.Is(err, fs.ErrNotExist) {
		s.add(hostPath)
	} else if err := s.insert(archive.File{Path: hostPath, Mode: 0o600, Data: manifest.Data}); err != nil {
		s.omit(hostPath, err)
	}
}

// addDropIns adds the files that the kubelet reads in its --config-dir (cmd/kubelet/app/server.go, mergeKubeletConfigurations).
func (s *fileSet) addDropIns(dir string) {
	err := s.insertDirectory(dir)
	if err == nil {
		err = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
			if err == nil && path.Ext(name) == ".conf" {
				s.add(path.Join(dir, name))
			}
			return err
		})
	}
	if err != nil {
		s.omit(dir, err)
	}
}

// addKubeletFiles adds the files that the kubelet's settings and its kubeconfig name.
func (s *fileSet) addKubeletFiles(host Host) {
	names := slices.Clone(host.KubeletFiles)
	file, _ := s.read(host.Kubeconfig) // A standalone kubelet has none.
	if config, err := kubeconfig.Parse(file.Data); err == nil {
		config.ResolvePaths(path.Dir(host.Kubeconfig))
		cluster, user, _ := config.Current() // Both are empty after an error.
		names = append(names, cluster.CertificateAuthority, user.ClientCertificate, user.ClientKey, user.TokenFile)
	}
	for _, name := range names {
		if name = path.Clean(name); !path.IsAbs(name) || slices.Contains(s.kubeletFiles, name) {
			continue
		}
		if s.add(name); s.seen[name] {
			s.kubeletFiles = append(s.kubeletFiles, name)
		} else if temppod.IsHiddenFromService(name) {
			s.omit(name, errHidden)
		}
	}
}

func (s *fileSet) addFlags(pod *corev1.Pod, container corev1.Container) {
	for _, name := range controlplane.ListFlagPaths(container) {
		s.addMounted(pod, container, name, maxReferenceDepth)
	}
}

// addMounted adds the host file behind a path in a container, its private key, and the files that it names.
func (s *fileSet) addMounted(pod *corev1.Pod, container corev1.Container, name string, depth int) {
	hostPath, err := controlplane.HostFile(pod, container, name)
	if err != nil {
		return // The word is no path, or the file is in the image.
	}
	data := s.add(hostPath)
	if data == nil {
		return
	}
	if extension := path.Ext(hostPath); keySuffixes[extension] != "" {
		s.add(strings.TrimSuffix(hostPath, extension) + keySuffixes[extension])
	}
	var document any
	if depth == 0 || len(data) > maxParsedBytes || strictyaml.UnmarshalLenient(data, &document) != nil {
		return
	}
	visitStrings(document, func(text string) {
		// A kubeconfig may name a file relative to itself.
		if !path.IsAbs(text) && path.Ext(text) != "" && fs.ValidPath(text) {
			text = path.Join(path.Dir(name), text)
		}
		s.addMounted(pod, container, text, depth-1)
	})
}

func visitStrings(document any, visit func(string)) {
	const maxPathBytes = 255
	switch value := document.(type) {
	case string:
		if len(value) <= maxPathBytes {
			visit(value)
		}
	case []any:
		for _, item := range value {
			visitStrings(item, visit)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			visitStrings(value[key], visit)
		}
	}
}

func (s *fileSet) addVolume(hostPath string) {
	root := s.locate(hostPath)
	_ = filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error { // The callback records each error.
		if name = hostPath + strings.TrimPrefix(name, root); err != nil {
			s.omit(name, err)
		} else {
			s.add(name)
		}
		return nil
	})
}

// add adds a file and returns its content. It returns nil if the file is missing, is not regular or has been seen before.
func (s *fileSet) add(hostPath string) []byte {
	if s.seen[hostPath] {
		return nil
	}
	s.seen[hostPath] = true
	file, err := s.read(hostPath)
	if err == nil {
		err = s.insert(file)
	}
	switch {
	case err == nil:
		return file.Data
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		delete(s.seen, hostPath) // It may be a directory or a socket in a mount.
	default:
		s.omit(hostPath, err)
	}
	return nil
}

// errFull means that a file or a directory would exceed the limits of the format.
var errFull = fmt.Errorf("a backup holds at most %d files with %d MiB", archive.MaxFiles, archive.MaxFilesBytes>>20)

// insert adds a file that has been read, and the directories above it.
func (s *fileSet) insert(file archive.File) error {
	if s.isSetting(file.Path) {
		return errors.New("it belongs to perch")
	}
	if s.sizeBytes+int64(len(file.Data)) > archive.MaxFilesBytes || len(s.list) == archive.MaxFiles {
		return errFull
	}
	if err := s.insertDirectory(path.Dir(file.Path)); err != nil {
		return err
	}
	if err := s.reserveName(file.Path); err != nil {
		return err
	}
	s.seen[file.Path] = true
	s.list = append(s.list, file)
	s.sizeBytes += int64(len(file.Data))
	return nil
}

// isSetting reports whether a path leads to a file in settingsDir, even through a link or a bind mount. No flag may add such a
// file, because a backup has other readers than the repository's encrypted files.
func (s *fileSet) isSetting(hostPath string) bool {
	settings, err := os.Stat(s.settingsDir)
	if err != nil {
		return false
	}
	target, err := filepath.EvalSymlinks(s.locate(hostPath))
	if err != nil { // The agent may have removed the file since it was read.
		target = s.locate(hostPath)
	}
	parent, err := os.Stat(filepath.Dir(target))
	return err == nil && os.SameFile(parent, settings)
}

// insertDirectory records the mode and the owner of a directory and of those above it. Many a key relies on them.
func (s *fileSet) insertDirectory(hostPath string) error {
	if _, isKnown := s.directories[hostPath]; isKnown || hostPath == path.Dir(hostPath) {
		return nil
	}
	if err := s.insertDirectory(path.Dir(hostPath)); err != nil {
		return err
	}
	dir := archive.Directory{Mode: 0o755}
	info, err := os.Stat(s.locate(hostPath))
	if err == nil {
		stat := info.Sys().(*syscall.Stat_t)
		dir = archive.Directory{Mode: uint32(stat.Mode) & 0o7777, UID: int(stat.Uid), GID: int(stat.Gid)} // Mode is shorter on macOS.
	} else if !IsWithin(configmap.Root, hostPath) { // The parents of the volumes need not exist if state.volumes is set.
		return err
	}
	if hostPath == configmap.Root { // Pods read their Secrets with other users, so only this mode protects them.
		dir.Mode = 0o700
	}
	if len(s.directories) == archive.MaxDirectories {
		return errFull
	}
	if err := s.reserveName(hostPath); err != nil {
		return err
	}
	s.directories[hostPath] = dir
	return nil
}

// reserveName returns an error unless the description can list another path. It records the path's label.
func (s *fileSet) reserveName(hostPath string) error {
	const entryBytes = 100 // This covers a hash, or a mode and an owner.
	name, err := json.Marshal(hostPath)
	if err != nil || !utf8.ValidString(hostPath) {
		return errors.New("its name is not UTF-8")
	}
	size := int64(len(name) + entryBytes)
	isContainerFile := s.labels != nil && selinux.ReadType(s.locate(hostPath)) == selinux.ContainerType
	if isContainerFile {
		size *= 2
	}
	if s.indexBytes+size > archive.MaxIndexBytes {
		return errFull
	}
	s.indexBytes += size
	if isContainerFile {
		s.labels.ContainerFiles = append(s.labels.ContainerFiles, hostPath)
	}
	return nil
}

func (s *fileSet) omit(hostPath string, err error) {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	s.omitted = appendPath(s.omitted, hostPath, err.Error())
}

func (s *fileSet) exclude(hostPath, reason string) {
	s.excluded = appendPath(s.excluded, hostPath, reason)
}

func appendPath(list []string, hostPath, reason string) []string {
	const maxPathBytes = 500
	entry := fmt.Sprintf("%s (%s)", sanitize.Text(strings.ToValidUTF8(hostPath, "\uFFFD"), maxPathBytes), reason)
	if slices.Contains(list, entry) {
		return list
	}
	return append(list, entry)
}

// shorten limits a list of paths to what a warning can show.
func shorten(list []string) []string {
	const maxEntries = 20
	return lists.Abbreviate(list, maxEntries, "%d more paths")
}

// read follows links, and treats a directory, a socket or a device like a missing file.
func (s *fileSet) read(hostPath string) (archive.File, error) {
	location := s.locate(hostPath)
	if location == "/" {
		return archive.File{}, fs.ErrNotExist
	}
	return readFile(os.DirFS(path.Dir(location)), path.Base(location), hostPath)
}

// readFile is like fileSet.read for a name in dir.
func readFile(dir fs.FS, name, hostPath string) (archive.File, error) {
	if !utf8.ValidString(hostPath) {
		return archive.File{}, errors.New("its name is not UTF-8")
	}
	info, err := fs.Stat(dir, name)
	switch {
	case err != nil:
		return archive.File{}, err
	case !info.Mode().IsRegular():
		return archive.File{}, fs.ErrNotExist
	case info.Size() > maxFileBytes:
		return archive.File{}, fmt.Errorf("it exceeds %d MiB", maxFileBytes>>20)
	}
	opened, err := dir.Open(name)
	if err != nil {
		return archive.File{}, err
	}
	defer opened.Close() //nolint:errcheck // The file is only read.
	file := newFile(hostPath, info)
	if info.Size() > 0 { // The files in /proc have no size, and reading one may block.
		file.Data, err = io.ReadAll(io.LimitReader(opened, maxFileBytes+1))
	}
	if len(file.Data) > maxFileBytes { // A file that is replaced meanwhile must not be cut off.
		err = errors.New("it grew while it was read")
	}
	return file, err
}

// newFile returns an empty file with the mode and the owner in info.
func newFile(hostPath string, info fs.FileInfo) archive.File {
	stat := info.Sys().(*syscall.Stat_t) //nolint:errcheck // This is the type on every supported system.
	return archive.File{Path: hostPath, Mode: info.Mode().Perm(), UID: int(stat.Uid), GID: int(stat.Gid)}
}

// findHostFile returns the host path of the file that a flag of a component names, or an empty string.
func findHostFile(installed render.Manifests, name, flag string) string {
	pod, component, found := controlplane.FindAmong(installed.ListPods(), name)
	if !found {
		return ""
	}
	hostPath, _ := controlplane.HostFile(pod, component.Container, component.Get(flag)) // The path is empty after an error.
	return hostPath
}
