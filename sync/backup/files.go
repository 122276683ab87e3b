package backup

import (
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
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup/archive"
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

	list      []archive.File
	omitted   []string
	seen      map[string]bool
	sizeBytes int64
}

// collectFiles returns the manifests, their ConfigMap and Secret files, and the host files that their flags name, directly
// or through a configuration file. It also returns the NodeFiles.
func (m *Manager) collectFiles(installed render.Manifests) *fileSet {
	files := &fileSet{locate: m.locateFile, seen: map[string]bool{}}
	// The control plane comes first, so that the limits cannot cost it a key.
	installed = slices.Clone(installed)
	slices.SortStableFunc(installed, func(a, b render.Manifest) int {
		return len(controlplane.Detect(b.Pod)) - len(controlplane.Detect(a.Pod))
	})
	for _, manifest := range installed {
		files.add(filepath.Join(m.ManifestDir, manifest.File))
		for _, container := range slices.Concat(manifest.Pod.Spec.InitContainers, manifest.Pod.Spec.Containers) {
			files.addFlags(manifest.Pod, container)
		}
		for _, volume := range manifest.Pod.Spec.Volumes {
			if volume.HostPath != nil && strings.HasPrefix(path.Clean(volume.HostPath.Path), configmap.Root+"/") {
				files.addVolume(path.Clean(volume.HostPath.Path))
			}
		}
	}
	for _, file := range m.NodeFiles {
		files.add(file)
	}
	return files
}

// locateFile returns the place of a host path, which differs only for volumes if state.volumes is set.
func (m *Manager) locateFile(hostPath string) string {
	if relative, isInVolume := strings.CutPrefix(hostPath, configmap.Root+"/"); isInVolume {
		return m.Volumes.Path(relative)
	}
	return hostPath
}

func (s *fileSet) addFlags(pod *corev1.Pod, container corev1.Container) {
	settings := controlplane.ParseSettings(container)
	for _, flag := range settings.Flags() {
		if isLogFlag(flag) {
			continue
		}
		// A value may list several files, as in --tls-sni-cert-key=a.crt,a.key:example.com.
		for _, value := range settings.Values(flag) {
			for word := range strings.FieldsFuncSeq(value, func(r rune) bool { return strings.ContainsRune(",:=", r) }) {
				s.addMounted(pod, container, word, maxReferenceDepth)
			}
		}
	}
}

// isLogFlag reports whether a flag names a file that the program writes.
func isLogFlag(name string) bool {
	return slices.ContainsFunc([]string{"log-path", "log-file", "logfile", "log-outputs"}, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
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
	if depth == 0 || len(data) > maxParsedBytes || yaml.Unmarshal(data, &document) != nil {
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
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			s.omit(hostPath, err)
		}
		return nil
	}
	s.list = append(s.list, file)
	s.sizeBytes += int64(len(file.Data))
	return file.Data
}

func (s *fileSet) omit(hostPath string, err error) {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	const maxOmitted = 20
	if len(s.omitted) < maxOmitted {
		s.omitted = append(s.omitted, fmt.Sprintf("%s (%v)", strings.ToValidUTF8(hostPath, "\uFFFD"), err))
	}
}

// read treats a directory, a socket or a device like a missing file.
func (s *fileSet) read(hostPath string) (archive.File, error) {
	info, err := os.Stat(s.locate(hostPath))
	switch {
	case err != nil:
		return archive.File{}, err
	case !info.Mode().IsRegular():
		return archive.File{}, fs.ErrNotExist
	case !utf8.ValidString(hostPath):
		return archive.File{}, errors.New("its name is not UTF-8")
	case info.Size() > maxFileBytes:
		return archive.File{}, fmt.Errorf("it exceeds %d MiB", maxFileBytes>>20)
	case s.sizeBytes+info.Size() > archive.MaxFilesBytes, len(s.list) == archive.MaxFiles:
		return archive.File{}, fmt.Errorf("a backup holds at most %d files with %d MiB", archive.MaxFiles, archive.MaxFilesBytes>>20)
	}
	opened, err := os.Open(s.locate(hostPath))
	if err != nil {
		return archive.File{}, err
	}
	defer opened.Close() //nolint:errcheck // The file is only read.
	// A file that is replaced meanwhile may be larger, and must neither be cut off nor exceed the limits.
	limit := min(maxFileBytes, archive.MaxFilesBytes-s.sizeBytes)
	file := archive.File{Path: hostPath, Mode: info.Mode().Perm()}
	if info.Size() > 0 { // The files in /proc have no size, and reading one may block.
		file.Data, err = io.ReadAll(io.LimitReader(opened, limit+1))
	}
	if int64(len(file.Data)) > limit {
		err = errors.New("it grew while it was read")
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		file.UID = int(stat.Uid)
		file.GID = int(stat.Gid)
	}
	return file, err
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
