package scaffold

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
)

// MountedFile is a file or directory that a Pod mounts from its node. Neither a push nor a rollback changes it.
type MountedFile struct {
	Path string `json:"path"`
	Pod  string `json:"pod"`
	// SecretReason explains why the file may contain a secret. If it is set, the file is not copied.
	SecretReason string `json:"secret,omitempty"`

	manifest     render.Manifest
	volume       string
	isDir        bool
	isExecutable bool
	files        map[string][]byte // The contents are keyed by base name.
}

func (f MountedFile) String() string { return fmt.Sprintf("%s (%s)", f.Path, f.Pod) }

// FindMountedFiles returns the configuration files that Pods mount from this node. It skips paths that programs write to:
// writable mounts outside /etc, directories that the kubelet creates, and directories with subdirectories.
func FindMountedFiles(manifests render.Manifests) []MountedFile {
	var found []MountedFile
	credentialFiles := findCredentialFiles(manifests)
	for _, m := range manifests {
		for _, v := range m.Pod.Spec.Volumes {
			source := v.HostPath
			if source == nil || isConfigMap(source) {
				continue
			}
			if source.Type != nil && *source.Type == corev1.HostPathDirectoryOrCreate {
				continue
			}
			if !strings.HasPrefix(source.Path, "/etc/") && !isMountedReadOnly(m.Pod, v.Name) {
				continue
			}
			file := MountedFile{Path: source.Path, Pod: m.String(), manifest: m, volume: v.Name, files: map[string][]byte{}}
			if err := file.read(credentialFiles); err == nil && file.hasContent() {
				found = append(found, file)
			}
		}
	}
	return found
}

// hasContent reports whether at least one file is not empty. Empty files next to it are kept, because a program may
// require them.
func (f MountedFile) hasContent() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f.files)), func(data []byte) bool { return len(data) > 0 })
}

func isMountedReadOnly(pod *corev1.Pod, volume string) bool {
	return !slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly })
	})
}

// read loads the file or the files of the directory. It returns an error if a ConfigMap cannot hold them.
func (f *MountedFile) read(credentialFiles map[string]string) error {
	info, err := os.Stat(f.Path)
	if err != nil {
		return err
	}
	f.SecretReason = checkAccess(f.Path, info.Mode(), credentialFiles)
	names := []string{f.Path}
	f.isDir = info.IsDir()
	if f.isDir {
		entries, err := os.ReadDir(f.Path)
		if err != nil {
			return err
		}
		names = names[:0]
		for _, entry := range entries {
			names = append(names, filepath.Join(f.Path, entry.Name()))
		}
	}
	size := int64(0)
	for _, name := range names {
		info, err := os.Lstat(name)
		if err != nil {
			return err
		}
		size += info.Size()
		isValidKey := len(validation.IsConfigMapKey(filepath.Base(name))) == 0
		if !info.Mode().IsRegular() || size > corev1.MaxSecretSize || !isValidKey {
			return fmt.Errorf("%s cannot be stored in a ConfigMap", name)
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		f.files[filepath.Base(name)] = data
		f.isExecutable = f.isExecutable || info.Mode()&0o100 != 0
		if f.SecretReason == "" {
			f.SecretReason = cmp.Or(checkAccess(name, info.Mode(), credentialFiles), checkContent(name, data))
		}
	}
	return nil
}

const filesDir = "components/files"

// AddFiles adds a component that turns the mounted files into ConfigMaps and patches their Pods to use them. The component
// is not enabled, because that would restart the Pods. AddFiles returns an error if the component would fail to render.
func (r *Repository) AddFiles(ctx context.Context, mounted []MountedFile) error {
	pods := map[string][]MountedFile{}
	var generated []any
	for _, f := range mounted {
		if f.SecretReason != "" {
			continue
		}
		name := f.configMapName()
		var sources []string
		for _, file := range slices.Sorted(maps.Keys(f.files)) {
			r.tree.Files[path.Join(filesDir, name, file)] = escapeFile(r.tree, f.files[file])
			sources = append(sources, path.Join(name, file))
		}
		generated = append(generated, map[string]any{"name": name, "namespace": f.manifest.Namespace, "files": sources})
		pods[f.manifest.File] = append(pods[f.manifest.File], f)
	}
	if len(generated) == 0 {
		return nil
	}
	var patches []any
	for _, file := range slices.Sorted(maps.Keys(pods)) {
		m := pods[file][0].manifest
		text, err := yaml.Marshal(newConfigMapPatch(m, pods[file]))
		if err != nil {
			return err
		}
		r.tree.Files[path.Join(filesDir, file)] = text
		target := map[string]any{"kind": "Pod", "namespace": m.Namespace, "name": regexp.QuoteMeta(m.Name)}
		patches = append(patches, map[string]any{"path": file, "target": target})
	}
	text, err := yaml.Marshal(map[string]any{
		"apiVersion":         "kustomize.config.k8s.io/v1alpha1",
		"kind":               "Component",
		"configMapGenerator": generated,
		"patches":            patches,
	})
	if err != nil {
		return err
	}
	base := baseFile
	if !r.hasFile(base) {
		base = path.Join(EtcdBaseDir, kustomizationFile)
	}
	r.tree.Files[path.Join(filesDir, kustomizationFile)] = append(fmt.Appendf(nil, filesHeader, base), text...)
	withComponent := r.tree.withFile(base, append(slices.Clone(r.tree.Files[base]), filesComponentEntry+"\n"...))
	if _, err := renderOverlays(ctx, withComponent, []string{r.Overlay}, r.Node); err != nil {
		return fmt.Errorf("convert mounted files to ConfigMaps: %w", err)
	}
	return nil
}

// filesComponentEntry is the line that enables the files component in the base kustomization.
const filesComponentEntry = "components: [../" + filesDir + "]"

const filesHeader = `# ConfigMaps for the files that Pods mount from their node. This component is not enabled yet, because enabling it
# restarts those Pods. To roll out the files with their Pods, add it to the components of ../../%s:
#   ` + filesComponentEntry + `
`

func (f MountedFile) configMapName() string { return f.manifest.Name + "-" + f.volume }

// newConfigMapPatch returns the patch that replaces a Pod's hostPath volumes with ConfigMaps. A single file is mounted with
// subPath.
func newConfigMapPatch(m render.Manifest, files []MountedFile) any {
	var volumes []any
	for _, f := range files {
		source := map[string]any{"name": f.configMapName()}
		if f.isExecutable {
			source["defaultMode"] = 0o755
		}
		volumes = append(volumes, map[string]any{"name": f.volume, "hostPath": nil, "configMap": source})
	}
	spec := map[string]any{"volumes": volumes}
	for field, containers := range map[string][]corev1.Container{"initContainers": m.Pod.Spec.InitContainers, "containers": m.Pod.Spec.Containers} {
		var patched []any
		for _, c := range containers {
			if mounts := newSubPathMounts(c, files); len(mounts) > 0 {
				patched = append(patched, map[string]any{"name": c.Name, "volumeMounts": mounts})
			}
		}
		if len(patched) > 0 {
			spec[field] = patched
		}
	}
	return map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]any{"name": m.Name, "namespace": m.Namespace}, "spec": spec}
}

func newSubPathMounts(c corev1.Container, files []MountedFile) (mounts []any) {
	for _, mount := range c.VolumeMounts {
		for _, f := range files {
			if f.volume == mount.Name && !f.isDir {
				mounts = append(mounts, map[string]any{"mountPath": mount.MountPath, "name": mount.Name, "subPath": path.Base(f.Path)})
			}
		}
	}
	return mounts
}

// FindConflictingFiles returns the mounted files that exist in the repository with different content. This node would
// receive another node's version of them.
func FindConflictingFiles(tree fs.FS, mounted []MountedFile) (conflicts []MountedFile) {
	for _, f := range mounted {
		for name, data := range f.files {
			if existing, err := fs.ReadFile(tree, path.Join(filesDir, f.configMapName(), name)); err == nil && !bytes.Equal(existing, escapeFile(tree, data)) {
				conflicts = append(conflicts, f)
				break
			}
		}
	}
	return conflicts
}
