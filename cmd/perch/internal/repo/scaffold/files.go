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

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// MountedFile is a file, or a folder with files, that a Pod mounts from its node. A push does not change it, and a rollback does not return it.
type MountedFile struct {
	Path         string `json:"path"`
	Pod          string `json:"pod"`
	SecretReason string `json:"secret,omitempty"` // why it may hold one; it stays on the node then

	manifest   render.Manifest
	volume     string
	isFolder   bool
	executable bool
	files      map[string][]byte // by name
}

func (f MountedFile) String() string { return fmt.Sprintf("%s (%s)", f.Path, f.Pod) }

// FindMountedFiles returns the configuration that Pods mount from this node. What a program writes there is none: a file elsewhere than in /etc that is not mounted read-only,
// and a folder that the kubelet makes, or that has others in it.
func FindMountedFiles(manifests render.Manifests) []MountedFile {
	var found []MountedFile
	credentialFiles := findCredentialFiles(manifests)
	for _, m := range manifests {
		for _, v := range m.Pod.Spec.Volumes {
			source := v.HostPath
			if source == nil || source.Type != nil && *source.Type == corev1.HostPathDirectoryOrCreate || isConfigMap(source) {
				continue
			}
			if !strings.HasPrefix(source.Path, "/etc/") && !onlyRead(m.Pod, v.Name) {
				continue
			}
			file := MountedFile{Path: source.Path, Pod: m.String(), manifest: m, volume: v.Name, files: map[string][]byte{}}
			if err := file.read(credentialFiles); err == nil && file.holdsText() {
				found = append(found, file)
			}
		}
	}
	return found
}

// holdsText reports whether there is anything in its files. Beside others an empty one counts: a program may ask for it.
func (f MountedFile) holdsText() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f.files)), func(data []byte) bool { return len(data) > 0 })
}

func onlyRead(pod *corev1.Pod, volume string) bool {
	return !slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly })
	})
}

// read reads what a ConfigMap can hold.
func (f *MountedFile) read(credentialFiles map[string]string) error {
	info, err := os.Stat(f.Path)
	if err != nil {
		return err
	}
	f.SecretReason = checkAccess(f.Path, info.Mode(), credentialFiles)
	names := []string{f.Path}
	if f.isFolder = info.IsDir(); f.isFolder {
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
		if !info.Mode().IsRegular() || size > corev1.MaxSecretSize || len(validation.IsConfigMapKey(filepath.Base(name))) > 0 {
			return fmt.Errorf("%s does not fit into a ConfigMap", name)
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		f.files[filepath.Base(name)] = data
		f.executable = f.executable || info.Mode()&0o100 != 0
		if f.SecretReason == "" {
			f.SecretReason = cmp.Or(checkAccess(name, info.Mode(), credentialFiles), checkContent(name, data))
		}
	}
	return nil
}

const filesFolder = "components/files"

// AddFiles makes ConfigMaps of files that Pods mount, in a component that has these Pods use them. Nothing uses the component yet, since Pods restart for that. It
// returns an error if it would not render.
func (r *Repository) AddFiles(ctx context.Context, node nodeselect.Node, mounted []MountedFile) error {
	pods := map[string][]MountedFile{}
	var generated []any
	for _, f := range mounted {
		if f.SecretReason != "" || slices.Contains(r.OverlayOnlyPods, f.Pod) {
			continue
		}
		name, sources := f.configMap(), []string{}
		for _, file := range slices.Sorted(maps.Keys(f.files)) {
			r.files[path.Join(filesFolder, name, file)] = f.files[file]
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
		text, err := yaml.Marshal(usingConfigMaps(m, pods[file]))
		if err != nil {
			return err
		}
		r.files[path.Join(filesFolder, file)] = text
		patches = append(patches, map[string]any{"path": file, "target": map[string]any{"kind": "Pod", "namespace": m.Namespace, "name": regexp.QuoteMeta(m.Name)}})
	}
	text, err := yaml.Marshal(map[string]any{"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "configMapGenerator": generated, "patches": patches})
	if err != nil {
		return err
	}
	r.files[path.Join(filesFolder, kustomization)] = append([]byte(filesHead), text...)
	used := layered{r.tree, map[string][]byte{baseFile: append(slices.Clone(r.files[baseFile]), useFiles+"\n"...)}}
	if _, err := render.Overlays(ctx, used, []string{r.Overlay}, node.Name); err != nil {
		return fmt.Errorf("make ConfigMaps of the files that Pods mount: %w", err)
	}
	return nil
}

// useFiles is the line that has base use the component.
const useFiles = "components: [../" + filesFolder + "]"

const filesHead = `# The files that Pods mount from their node, as ConfigMaps. Nothing uses them yet. To have perch roll them out with their Pods, which restart for it,
# add to ../../base/` + kustomization + `:
#   ` + useFiles + `
`

func (f MountedFile) configMap() string { return f.manifest.Name + "-" + f.volume }

// usingConfigMaps is the patch by which a Pod mounts ConfigMaps in the places of files. In the place of a single file is one key.
func usingConfigMaps(m render.Manifest, files []MountedFile) any {
	var volumes []any
	for _, f := range files {
		source := map[string]any{"name": f.configMap()}
		if f.executable {
			source["defaultMode"] = 0o755
		}
		volumes = append(volumes, map[string]any{"name": f.volume, "hostPath": nil, "configMap": source})
	}
	spec := map[string]any{"volumes": volumes}
	for field, containers := range map[string][]corev1.Container{"initContainers": m.Pod.Spec.InitContainers, "containers": m.Pod.Spec.Containers} {
		var patched []any
		for _, c := range containers {
			if mounts := keysMounted(c, files); len(mounts) > 0 {
				patched = append(patched, map[string]any{"name": c.Name, "volumeMounts": mounts})
			}
		}
		if len(patched) > 0 {
			spec[field] = patched
		}
	}
	return map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]any{"name": m.Name, "namespace": m.Namespace}, "spec": spec}
}

func keysMounted(c corev1.Container, files []MountedFile) (mounts []any) {
	for _, mount := range c.VolumeMounts {
		for _, f := range files {
			if f.volume == mount.Name && !f.isFolder {
				mounts = append(mounts, map[string]any{"mountPath": mount.MountPath, "name": mount.Name, "subPath": path.Base(f.Path)})
			}
		}
	}
	return mounts
}

// FindConflictingFiles returns those that the repository has for another node, with another content: this node would get that one's.
func FindConflictingFiles(tree fs.FS, mounted []MountedFile) (other []MountedFile) {
	for _, f := range mounted {
		for name, data := range f.files {
			if theirs, err := fs.ReadFile(tree, path.Join(filesFolder, f.configMap(), name)); err == nil && !bytes.Equal(theirs, data) {
				other = append(other, f)
				break
			}
		}
	}
	return other
}
