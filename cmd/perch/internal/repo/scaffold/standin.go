package scaffold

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

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// StandIn is a static Pod for the time in which a normal one cannot run, made from that as it runs. It is an overlay of its own.
type StandIn struct {
	Overlay    string   `json:"overlay"`
	Pod        string   `json:"pod"`
	Selector   string   `json:"for"` // the labels of the normal Pods
	ConfigMaps []string `json:"configMaps"`
	Missing    []string `json:"missing"` // what the Pod refers to, and is not in the overlay: Secrets, and ConfigMaps that are no files

	repository Repository
}

const (
	standInsFolder = "standins"
	podFile        = "pod.yaml"
)

// madeBy are the labels that a controller gives its Pods. They end with the next change of it.
var madeBy = []string{"pod-template-hash", "controller-revision-hash", "pod-template-generation"}

// NewStandIn makes one for a Pod of this node. Volumes is where the kubelet has that Pod's. It returns an error if the result is none that perch would take.
func NewStandIn(ctx context.Context, tree fs.FS, pod *corev1.Pod, volumes string) (StandIn, error) {
	name := pod.Name
	for _, owner := range pod.OwnerReferences {
		name = strings.TrimSuffix(owner.Name, "-"+pod.Labels["pod-template-hash"])
	}
	selected := labels.Set(maps.Clone(pod.Labels))
	maps.DeleteFunc(selected, func(key, _ string) bool { return slices.Contains(madeBy, key) })
	if len(selected) == 0 {
		return StandIn{}, fmt.Errorf("the Pod %s/%s has no label by which others of its kind could be known; give it one where it is made", pod.Namespace, pod.Name)
	}
	s := StandIn{Overlay: path.Join(standInsFolder, name), Pod: pod.Namespace + "/" + name + "-standin", Selector: selected.String(), ConfigMaps: []string{}, Missing: []string{},
		repository: Repository{Overlay: path.Join(standInsFolder, name), files: map[string][]byte{}}}
	if _, err := fs.Stat(tree, s.Overlay); err == nil {
		return StandIn{}, fmt.Errorf("%s is in the repository already; remove it to make the stand-in anew", s.Overlay)
	}
	spec, problems := staticSpec(pod)
	generated, err := s.copyConfigMaps(pod, volumes)
	if err := errors.Join(append(problems, err)...); err != nil {
		return StandIn{}, err
	}
	s.refersTo(spec)
	plain, err := plainSpec(spec)
	if err != nil {
		return StandIn{}, err
	}
	document := map[string]any{"apiVersion": "v1", "kind": "Pod", "spec": plain,
		"metadata": map[string]any{"name": name + "-standin", "namespace": pod.Namespace, "annotations": map[string]string{podcheck.StandsInFor: s.Selector}}}
	text, err := yaml.Marshal(document)
	if err != nil {
		return StandIn{}, err
	}
	s.add(podFile, text)
	kustomize := map[string]any{"resources": []string{podFile}}
	if len(generated) > 0 {
		kustomize["configMapGenerator"] = generated
	}
	if text, err = yaml.Marshal(kustomize); err != nil {
		return StandIn{}, err
	}
	s.add(kustomization, append([]byte(kustomizeHeader), text...))
	if len(s.Missing) == 0 {
		_, err = render.Overlays(ctx, layered{tree, s.repository.files}, []string{s.Overlay}, "node")
	}
	return s, err
}

func (s StandIn) add(file string, data []byte) { s.repository.files[path.Join(s.Overlay, file)] = data }

// CheckSecrets returns an error with every value of the Pod that looks like a secret and is not allowed; see Secrets.
func (s StandIn) CheckSecrets(allowed []string) error {
	manifest, err := render.Parse(podFile, s.repository.files[path.Join(s.Overlay, podFile)])
	if err != nil {
		return err
	}
	return CheckSecrets(s.Overlay, render.Manifests{manifest}, allowed)
}

// Write adds the stand-in to the repository in a folder.
func (s StandIn) Write(folder string) error { return s.repository.Write(folder) }

// FleetEntry is the line of the fleet file that gives it to a node.
func (s StandIn) FleetEntry(node string) string {
	return fmt.Sprintf("- {path: %s, nodeNames: [%s]}", quoted(s.Overlay), quoted(node))
}

// tokens is where a Pod finds that of its service account.
const tokens = "/var/run/secrets/kubernetes.io/serviceaccount" //nolint:gosec // a folder

// staticSpec leaves out what the API server has added, and what a static Pod, or a stand-in, cannot have.
func staticSpec(pod *corev1.Pod) (*corev1.PodSpec, []error) {
	spec := pod.Spec.DeepCopy()
	var problems []error
	refuse := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("the Pod %s/%s "+format, append([]any{pod.Namespace, pod.Name}, args...)...))
	}
	for _, v := range spec.Volumes {
		switch {
		case v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(p corev1.VolumeProjection) bool { return p.ServiceAccountToken != nil }):
			refuse("mounts a token of its service account, which a static Pod cannot have: it ends, and only an API server makes another one. "+
				"If its program does without, set automountServiceAccountToken: false where the Pod is made, and run this again (volume %s)", v.Name)
		case v.Projected != nil:
			refuse("has the volume %s, which is put together from several sources; mount its ConfigMaps one by one, and run this again", v.Name)
		case v.PersistentVolumeClaim != nil || v.Ephemeral != nil || v.CSI != nil:
			refuse("has the volume %s, which only an API server can give it; a static Pod has none like that", v.Name)
		}
	}
	spec.NodeName, spec.NodeSelector, spec.Affinity, spec.Tolerations, spec.TopologySpreadConstraints = "", nil, nil, nil, nil
	spec.SchedulerName, spec.PreemptionPolicy, spec.Overhead, spec.Resources = "", nil, nil, nil
	spec.ServiceAccountName, spec.DeprecatedServiceAccount, spec.AutomountServiceAccountToken, spec.EnableServiceLinks = "", "", nil, nil
	spec.EphemeralContainers, spec.ReadinessGates, spec.SchedulingGates = nil, nil, nil
	spec.PriorityClassName, spec.Priority = podcheck.StandInPriorityClass, new(int32(podcheck.StandInPriority))
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i := range containers {
			c := &containers[i]
			c.Resources, c.TerminationMessagePath, c.TerminationMessagePolicy = corev1.ResourceRequirements{}, "", ""
			c.Ports = slices.DeleteFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort > 0 })
			c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == tokens })
			if c.ImagePullPolicy != corev1.PullNever {
				c.ImagePullPolicy = corev1.PullIfNotPresent
			}
		}
	}
	return spec, problems
}

// plainSpec is for people: without what is empty.
func plainSpec(spec *corev1.PodSpec) (map[string]any, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(spec)
	if err != nil {
		return nil, err
	}
	parts := []any{fields}
	for _, list := range []string{"initContainers", "containers"} {
		containers, _ := fields[list].([]any)
		parts = append(parts, containers...)
	}
	for _, part := range parts {
		part, _ := part.(map[string]any)
		for _, key := range []string{"resources", "securityContext"} {
			if value, is := part[key].(map[string]any); is && len(value) == 0 {
				delete(part, key)
			}
		}
	}
	return fields, nil
}

// copyConfigMaps copies those that the Pod mounts, as the kubelet has written them, and returns what makes ConfigMaps of them again. One with a secret is missing
// from the overlay.
func (s *StandIn) copyConfigMaps(pod *corev1.Pod, volumes string) (generated []any, err error) {
	contents := map[string]map[string][]byte{} // by ConfigMap, which may be mounted twice, and by key
	for _, v := range pod.Spec.Volumes {
		if v.ConfigMap == nil {
			continue
		}
		name := v.ConfigMap.Name
		keys := map[string]string{} // by file
		for _, item := range v.ConfigMap.Items {
			keys[item.Path] = item.Key
		}
		mounted := os.DirFS(filepath.Join(volumes, "kubernetes.io~configmap", v.Name, "..data"))
		err := fs.WalkDir(mounted, ".", func(file string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			if contents[name] == nil {
				contents[name] = map[string][]byte{}
			}
			contents[name][cmp.Or(keys[file], file)], err = fs.ReadFile(mounted, file)
			return err
		})
		if optional := v.ConfigMap.Optional; err != nil && !(errors.Is(err, fs.ErrNotExist) && optional != nil && *optional) {
			return nil, fmt.Errorf("ConfigMap %s as the kubelet has written it for Pod %s/%s: %w", name, pod.Namespace, pod.Name, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(contents)) {
		files, secret := []string{}, ""
		for _, key := range slices.Sorted(maps.Keys(contents[name])) {
			files, secret = append(files, path.Join(name, key)), cmp.Or(secret, secretIn(key, contents[name][key]))
		}
		if secret != "" {
			s.Missing = append(s.Missing, fmt.Sprintf("ConfigMap %s (%s)", name, secret))
			continue
		}
		for key, data := range contents[name] {
			s.add(path.Join(name, key), data)
		}
		generated = append(generated, map[string]any{"name": name, "namespace": pod.Namespace, "files": files})
		s.ConfigMaps = append(s.ConfigMaps, name)
	}
	return generated, nil
}

// refersTo notes what the Pod needs and perch cannot copy: what is secret is for people to encrypt, and of variables the kubelet keeps no files.
func (s *StandIn) refersTo(spec *corev1.PodSpec) {
	needs := func(kind, name string) {
		if what := kind + " " + name; !slices.Contains(s.Missing, what) && !(kind == "ConfigMap" && slices.Contains(s.ConfigMaps, name)) {
			s.Missing = append(s.Missing, what)
		}
	}
	for _, v := range spec.Volumes {
		if v.Secret != nil {
			needs("Secret", v.Secret.SecretName)
		}
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, from := range c.EnvFrom {
			if from.SecretRef != nil {
				needs("Secret", from.SecretRef.Name)
			}
			if from.ConfigMapRef != nil {
				needs("ConfigMap", from.ConfigMapRef.Name)
			}
		}
		for _, e := range c.Env {
			if e.ValueFrom == nil {
				continue
			}
			if ref := e.ValueFrom.SecretKeyRef; ref != nil {
				needs("Secret", ref.Name)
			}
			if ref := e.ValueFrom.ConfigMapKeyRef; ref != nil {
				needs("ConfigMap", ref.Name)
			}
		}
	}
	slices.Sort(s.Missing)
}
