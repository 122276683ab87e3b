package parity

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/volume"
	kubelets "k8s.io/kubernetes/pkg/volume/configmap"
	volumeutil "k8s.io/kubernetes/pkg/volume/util"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/volumes"
)

type configMaps map[string]*corev1.ConfigMap

func (c configMaps) Get(_, _, name string) *configmap.Object {
	if found := c[name]; found != nil {
		return &configmap.Object{ConfigMap: found}
	}
	return nil
}
func (c configMaps) DescribeAlternatives(string, string, string) string { return "" }
func (c configMaps) SkipOptional(_, _, _, _ string)                     {}

var known = configMaps{
	"a": {Data: map[string]string{"text": "a: b\n", "empty": ""}, BinaryData: map[string][]byte{"binary": {0, 255}}},
	"b": {Data: map[string]string{"text": "of b\n"}},
}

// A container must not be able to tell perch's folder from the kubelet's volume: the same paths, modes, groups and contents.
func TestAPodFindsWhatTheKubeletWouldHavePutThere(t *testing.T) {
	syscall.Umask(0o022) // as the kubelet's
	const mounts = "  containers: [{name: c, volumeMounts: [{name: v, mountPath: /etc/v}, {name: w, mountPath: /etc/v/certs/w}, {name: w, mountPath: /etc/v/certs/w/deeper}, {name: w, mountPath: /etc/v-not}]}]\n"
	for name, spec := range map[string]string{
		"all":                     "  volumes: [{name: v, configMap: {name: a}}]\n",
		"a mode":                  "  volumes: [{name: v, configMap: {name: a, defaultMode: 0400}}]\n",
		"items":                   "  volumes: [{name: v, configMap: {name: a, items: [{key: text, path: ./d/e/f, mode: 0440}, {key: binary, path: d/g}]}}]\n",
		"a group":                 "  securityContext: {fsGroup: 65532}\n  volumes: [{name: v, configMap: {name: a, defaultMode: 0400}}]\n",
		"the group of root":       "  securityContext: {fsGroup: 0}\n  volumes: [{name: v, configMap: {name: a, defaultMode: 0600}}]\n",
		"an optional one":         "  volumes: [{name: v, configMap: {name: c, optional: true}}]\n",
		"an optional key":         "  volumes: [{name: v, configMap: {name: a, optional: true, items: [{key: text, path: text}, {key: none, path: none}]}}]\n",
		"several":                 "  volumes: [{name: v, projected: {sources: [{configMap: {name: a}}, {configMap: {name: b}}]}}]\n",
		"several, with one's own": "  volumes: [{name: v, projected: {defaultMode: 0444, sources: [{configMap: {name: b}}, {configMap: {name: a, items: [{key: text, path: b/text}]}}]}}]\n",
	} {
		t.Run(name, func(t *testing.T) {
			text := []byte("metadata: {name: p, namespace: kube-system}\nspec:\n" + mounts + spec)
			var doc map[string]any
			pod := new(corev1.Pod)
			for _, into := range []any{&doc, pod} {
				if err := yaml.Unmarshal(text, into); err != nil {
					t.Fatal(err)
				}
			}
			want := kubeletWrites(t, pod)
			folders, err := configmap.Apply(doc, pod, known)
			if err != nil || len(folders) != 1 {
				t.Fatal(folders, err)
			}
			d := volumes.New(t.TempDir())
			if err := d.Write(folders[0]); err != nil {
				t.Fatal(err)
			}
			if got := seen(t, d.Path(folders[0].Digest())); !maps.Equal(got, want) {
				t.Errorf("perch writes %v\nthe kubelet %v", got, want)
			}
		})
	}
}

type readOnly struct{ volume.Mounter }

func (readOnly) GetAttributes() volume.Attributes { return volume.Attributes{ReadOnly: true} }

// kubeletWrites does what SetUpAt of the kubelet's plugins does (pkg/volume/configmap, pkg/volume/projected), without asking an API.
func kubeletWrites(t *testing.T, found *corev1.Pod) map[string]string {
	t.Helper()
	pod, dir := found.DeepCopy(), t.TempDir()
	legacyscheme.Scheme.Default(pod)
	payload := map[string]volumeutil.FileProjection{}
	put := func(name string, items []corev1.KeyToPath, mode *int32, optional *bool) {
		from := known[name]
		if from == nil {
			from = new(corev1.ConfigMap)
		}
		files, err := kubelets.MakePayload(items, from, mode, nil, optional != nil && *optional)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(payload, files)
	}
	if c := pod.Spec.Volumes[0].ConfigMap; c != nil {
		put(c.Name, c.Items, c.DefaultMode, c.Optional)
	} else {
		for _, s := range pod.Spec.Volumes[0].Projected.Sources {
			put(s.ConfigMap.Name, s.ConfigMap.Items, pod.Spec.Volumes[0].Projected.DefaultMode, s.ConfigMap.Optional)
		}
	}
	if err := volumeutil.MakeNestedMountpoints("v", dir, *pod); err != nil {
		t.Fatal(err)
	}
	writer, err := volumeutil.NewAtomicWriter(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	var group *int64
	if s := pod.Spec.SecurityContext; s != nil {
		group = s.FSGroup
	}
	err = writer.Write(payload, func(string) error {
		return volume.NewVolumeOwnership(readOnly{}, dir, group, nil, nil).ChangePermissions()
	})
	if err != nil {
		t.Fatal(err)
	}
	return seen(t, dir)
}

// seen is what a container sees below a folder. The kubelet's files are links to a folder whose name begins with two dots.
func seen(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	var look func(name string) error
	look = func(name string) error {
		entries, err := os.ReadDir(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if strings.HasPrefix(entry.Name(), "..") {
				continue
			}
			at := filepath.Join(name, entry.Name())
			info, err := os.Stat(filepath.Join(dir, at))
			if err != nil {
				return err
			}
			if info.IsDir() {
				all[at] = "a folder that anybody may enter: " + fmt.Sprint(info.Mode().Perm()&0o555 == 0o555)
				if err := look(at); err != nil {
					return err
				}
				continue
			}
			data, err := os.ReadFile(filepath.Join(dir, at))
			if err != nil {
				return err
			}
			all[at] = fmt.Sprintf("%s for group %d: %q", info.Mode(), groupOf(filepath.Join(dir, at), info), data)
		}
		return nil
	}
	if err := look("."); err != nil {
		t.Fatal(err)
	}
	return all
}

// groupOf is the group that a file's mode is about: its own, or the one that its access control list names (linux/posix_acl_xattr.h).
func groupOf(path string, info fs.FileInfo) uint32 {
	list := make([]byte, 256)
	n, err := unix.Getxattr(path, "system.posix_acl_access", list)
	for at := 4; err == nil && at+8 <= n; at += 8 {
		if binary.LittleEndian.Uint16(list[at:]) == 0x08 { // ACL_GROUP
			return binary.LittleEndian.Uint32(list[at+4:])
		}
	}
	return info.Sys().(*syscall.Stat_t).Gid
}

// A variable from a ConfigMap is not expanded by the kubelet, and one that is written in a Pod is.
func TestAVariableHasTheValueOfItsConfigMap(t *testing.T) {
	for _, value := range []string{"", "$", "$$", "$(A)", "$$(A)", "a$b$", "$(", "$)", "$$$(A)$", "é$é"} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Env: []corev1.EnvVar{{Name: "V",
			ValueFrom: &corev1.EnvVarSource{ConfigMapKeyRef: &corev1.ConfigMapKeySelector{Key: "k", LocalObjectReference: corev1.LocalObjectReference{Name: "c"}}}}}}}}}
		written := map[string]any{"env": []any{map[string]any{}}}
		doc := map[string]any{"spec": map[string]any{"containers": []any{written}}}
		if _, err := configmap.Apply(doc, pod, configMaps{"c": {Data: map[string]string{"k": value}}}); err != nil {
			t.Fatal(err)
		}
		text := written["env"].([]any)[0].(map[string]any)["value"].(string)
		if got := expansion.Expand(text, expansion.MappingFuncFor(map[string]string{"A": "expanded"})); got != value {
			t.Errorf("%q is written as %q, and becomes %q", value, text, got)
		}
	}
}
