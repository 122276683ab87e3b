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

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// StandIn is a static Pod that substitutes for a regular Pod while that Pod cannot run. It is generated from the running
// Pod and has its own overlay.
type StandIn struct {
	Overlay string `json:"overlay"`
	Pod     string `json:"pod"`
	// Selector is the label selector of the regular Pods.
	Selector   string   `json:"for"`
	ConfigMaps []string `json:"configMaps"`
	// Missing lists the referenced objects that are not in the overlay: Secrets, and ConfigMaps that could not be copied.
	Missing []string `json:"missing"`

	repository Repository
}

const (
	standInsDir = "standins"
	podFile     = "pod.yaml"
)

// controllerLabels are the labels that controllers add to their Pods. They change with each update of the Pod template.
var controllerLabels = []string{"pod-template-hash", "controller-revision-hash", "pod-template-generation"}

// NewStandIn generates a stand-in for a Pod on this node. volumesDir is the kubelet's volume directory for that Pod. It
// returns an error if perch would reject the result.
func NewStandIn(ctx context.Context, tree fs.FS, pod *corev1.Pod, volumesDir string) (StandIn, error) {
	name := pod.Name
	for _, owner := range pod.OwnerReferences {
		name = strings.TrimSuffix(owner.Name, "-"+pod.Labels["pod-template-hash"])
	}
	selector := labels.Set(maps.Clone(pod.Labels))
	maps.DeleteFunc(selector, func(key, _ string) bool { return slices.Contains(controllerLabels, key) })
	if len(selector) == 0 {
		return StandIn{}, fmt.Errorf("the Pod %s/%s has no stable label to select it by; add one to its Pod template", pod.Namespace, pod.Name)
	}
	overlay := path.Join(standInsDir, name)
	s := StandIn{
		Overlay:    overlay,
		Pod:        pod.Namespace + "/" + name + "-standin",
		Selector:   selector.String(),
		ConfigMaps: []string{},
		Missing:    []string{},
		repository: newRepository(tree, nodeselect.Node{}),
	}
	s.repository.newPaths = []string{overlay}
	if _, err := fs.Stat(tree, s.Overlay); err == nil {
		return StandIn{}, fmt.Errorf("%s already exists in the repository; remove it to regenerate the stand-in", s.Overlay)
	}
	spec, problems := toStaticPodSpec(pod)
	generated, err := s.copyConfigMaps(pod, volumesDir)
	if err := errors.Join(append(problems, err)...); err != nil {
		return StandIn{}, err
	}
	s.recordMissingReferences(spec)
	compactSpec, err := toCompactSpec(spec)
	if err != nil {
		return StandIn{}, err
	}
	document := map[string]any{
		"apiVersion": "v1",
		"kind":       "Pod",
		"metadata": map[string]any{
			"name":        name + "-standin",
			"namespace":   pod.Namespace,
			"annotations": map[string]string{podcheck.StandsInForAnnotation: s.Selector},
		},
		"spec": compactSpec,
	}
	text, err := yaml.Marshal(document)
	if err != nil {
		return StandIn{}, err
	}
	s.addFile(podFile, text)
	kustomize := map[string]any{"resources": []string{podFile}}
	if len(generated) > 0 {
		kustomize["configMapGenerator"] = generated
	}
	if text, err = yaml.Marshal(kustomize); err != nil {
		return StandIn{}, err
	}
	s.addFile(kustomizationFile, append([]byte(kustomizeHeader), text...))
	if len(s.Missing) == 0 {
		_, err = render.Overlays(ctx, s.repository.tree, []string{s.Overlay}, placeholderNodeName)
	}
	return s, err
}

func (s StandIn) addFile(file string, data []byte) {
	s.repository.putFile(path.Join(s.Overlay, file), escapeFile(s.repository.tree, data))
}

// CheckSecrets runs the package-level CheckSecrets on the stand-in's Pod.
func (s StandIn) CheckSecrets(allowed []string) error {
	manifest, err := render.Parse(podFile, s.repository.tree.Files[path.Join(s.Overlay, podFile)])
	if err != nil {
		return err
	}
	return CheckSecrets(s.Overlay, render.Manifests{manifest}, allowed)
}

// Write adds the stand-in to the repository in dir.
func (s StandIn) Write(dir string) error { return s.repository.Write(dir) }

// FleetEntry returns the fleet file entry that assigns the stand-in to a node.
func (s StandIn) FleetEntry(node string) string {
	return fmt.Sprintf("- {path: %s, nodeNames: [%s]}", quoteYAML(s.Overlay), quoteYAML(node))
}

// serviceAccountMountPath is the path at which a Pod's service account token is mounted.
const serviceAccountMountPath = "/var/run/secrets/kubernetes.io/serviceaccount" //nolint:gosec // This is a path, not a credential.

// toStaticPodSpec returns a copy of the Pod's spec without the fields that the API server added and those that a static Pod
// or stand-in cannot have. It also returns an error for each unsupported volume.
func toStaticPodSpec(pod *corev1.Pod) (*corev1.PodSpec, []error) {
	spec := pod.Spec.DeepCopy()
	var problems []error
	reject := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("the Pod %s/%s "+format, append([]any{pod.Namespace, pod.Name}, args...)...))
	}
	for _, v := range spec.Volumes {
		switch {
		case v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(p corev1.VolumeProjection) bool { return p.ServiceAccountToken != nil }):
			reject("mounts a service account token, which a static Pod cannot use because only the API server can renew it; "+
				"if the Pod does not need the token, set automountServiceAccountToken: false in its Pod template, and run init again (volume %s)", v.Name)
		case v.Projected != nil:
			reject("has the projected volume %s; mount its ConfigMaps separately, and run init again", v.Name)
		case v.PersistentVolumeClaim != nil || v.Ephemeral != nil || v.CSI != nil:
			reject("has the volume %s, which requires the API server and is not supported in static Pods", v.Name)
		}
	}
	spec.NodeName = ""
	spec.NodeSelector = nil
	spec.Affinity = nil
	spec.Tolerations = nil
	spec.TopologySpreadConstraints = nil
	spec.SchedulerName = ""
	spec.PreemptionPolicy = nil
	spec.Overhead = nil
	spec.Resources = nil
	spec.ServiceAccountName = ""
	spec.DeprecatedServiceAccount = ""
	spec.AutomountServiceAccountToken = nil
	spec.EnableServiceLinks = nil
	spec.EphemeralContainers = nil
	spec.ReadinessGates = nil
	spec.SchedulingGates = nil
	spec.PriorityClassName = podcheck.StandInPriorityClass
	spec.Priority = new(int32(podcheck.StandInPriority))
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i := range containers {
			c := &containers[i]
			c.Resources = corev1.ResourceRequirements{}
			c.TerminationMessagePath = ""
			c.TerminationMessagePolicy = ""
			c.Ports = slices.DeleteFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort > 0 })
			c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == serviceAccountMountPath })
			if c.ImagePullPolicy != corev1.PullNever {
				c.ImagePullPolicy = corev1.PullIfNotPresent
			}
		}
	}
	return spec, problems
}

// toCompactSpec converts spec to a map and drops empty resources and securityContext fields for readability.
func toCompactSpec(spec *corev1.PodSpec) (map[string]any, error) {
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
			if value, ok := part[key].(map[string]any); ok && len(value) == 0 {
				delete(part, key)
			}
		}
	}
	return fields, nil
}

// copyConfigMaps copies the Pod's mounted ConfigMaps from the kubelet's volume directory and returns configMapGenerator
// entries for them. A ConfigMap that may contain a secret is added to s.Missing instead.
func (s *StandIn) copyConfigMaps(pod *corev1.Pod, volumesDir string) (generated []any, err error) {
	// The contents are indexed by ConfigMap name and then by key, because a ConfigMap may be mounted more than once.
	contents := map[string]map[string][]byte{}
	for _, v := range pod.Spec.Volumes {
		if v.ConfigMap == nil {
			continue
		}
		name := v.ConfigMap.Name
		keyByPath := map[string]string{}
		for _, item := range v.ConfigMap.Items {
			keyByPath[item.Path] = item.Key
		}
		mounted := os.DirFS(filepath.Join(volumesDir, "kubernetes.io~configmap", v.Name, "..data"))
		err := fs.WalkDir(mounted, ".", func(file string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			if contents[name] == nil {
				contents[name] = map[string][]byte{}
			}
			contents[name][cmp.Or(keyByPath[file], file)], err = fs.ReadFile(mounted, file)
			return err
		})
		isOptional := v.ConfigMap.Optional != nil && *v.ConfigMap.Optional
		if isOptional && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read ConfigMap %s from the volumes of Pod %s/%s: %w", name, pod.Namespace, pod.Name, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(contents)) {
		var files []string
		var secretReason string
		for _, key := range slices.Sorted(maps.Keys(contents[name])) {
			files = append(files, path.Join(name, key))
			secretReason = cmp.Or(secretReason, findSecret(key, contents[name][key]))
		}
		if secretReason != "" {
			s.Missing = append(s.Missing, fmt.Sprintf("ConfigMap %s (%s)", name, secretReason))
			continue
		}
		for key, data := range contents[name] {
			s.addFile(path.Join(name, key), data)
		}
		generated = append(generated, map[string]any{"name": name, "namespace": pod.Namespace, "files": files})
		s.ConfigMaps = append(s.ConfigMaps, name)
	}
	return generated, nil
}

// recordMissingReferences records the referenced objects that perch cannot copy: Secrets, which the user must encrypt, and
// ConfigMaps used only for environment variables, for which the kubelet writes no files.
func (s *StandIn) recordMissingReferences(spec *corev1.PodSpec) {
	require := func(kind, name string) {
		if isCopied := kind == "ConfigMap" && slices.Contains(s.ConfigMaps, name); !isCopied {
			s.Missing = lists.AppendUnique(s.Missing, kind+" "+name)
		}
	}
	for _, v := range spec.Volumes {
		if v.Secret != nil {
			require("Secret", v.Secret.SecretName)
		}
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, from := range c.EnvFrom {
			if from.SecretRef != nil {
				require("Secret", from.SecretRef.Name)
			}
			if from.ConfigMapRef != nil {
				require("ConfigMap", from.ConfigMapRef.Name)
			}
		}
		for _, e := range c.Env {
			if e.ValueFrom == nil {
				continue
			}
			if ref := e.ValueFrom.SecretKeyRef; ref != nil {
				require("Secret", ref.Name)
			}
			if ref := e.ValueFrom.ConfigMapKeyRef; ref != nil {
				require("ConfigMap", ref.Name)
			}
		}
	}
	slices.Sort(s.Missing)
}
