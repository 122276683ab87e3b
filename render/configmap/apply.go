// Package configmap makes ConfigMaps and Secrets available to static Pods. It replaces volumes with directories on the
// node, and environment references with literal values. It performs no I/O.
//
// Containers see the same content that the kubelet would have provided. Comments cite the kubelet source where the
// behavior is not obvious.
package configmap

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// ObjectSource provides the ConfigMaps and Secrets that a Pod may use. The kind argument is "ConfigMap" or "Secret".
// Secrets may be used only in volumes, because anyone who can read a Pod can read its environment.
type ObjectSource interface {
	// Get returns the named object, or nil if it does not exist.
	Get(kind, namespace, name string) *Object
	// DescribeAlternatives lists the existing objects of a kind, for use in the error about a missing one.
	DescribeAlternatives(kind, namespace, name string) string
	// SkipOptional is called when a Pod field refers to an optional object that does not exist.
	SkipOptional(field, kind, namespace, name string)
}

// Object is a ConfigMap or a Secret. A Secret is represented as a ConfigMap that has only BinaryData.
type Object struct {
	*corev1.ConfigMap
	// Encrypted holds the sops-encrypted values of a Secret by key.
	Encrypted map[string]EncryptedFile
	// Unusable maps each key that Pods must not use to the reason.
	Unusable map[string]string
}

// Apply resolves a Pod's ConfigMap and Secret references by modifying doc, the unstructured form of pod, and returns
// the directories that the Pod then mounts. The Pod does not have to be valid. The error is of type
// strictyaml.Problems; doc must not be used after an error.
func Apply(doc map[string]any, pod *corev1.Pod, objects ObjectSource) ([]Directory, error) {
	a := &applier{pod: pod, objects: objects, mounts: map[string][]mount{}}
	a.spec, _ = doc["spec"].(map[string]any)
	containers := a.listContainers()
	for _, c := range containers {
		a.collectMounts(c)
	}
	for i, volume := range pod.Spec.Volumes {
		a.replaceVolume(fmt.Sprintf("spec.volumes[%d]", i), volume, listElement(a.spec, "volumes", i))
	}
	for _, c := range containers {
		a.resolveEnv(c)
	}
	if len(a.directories) > 0 {
		a.annotatePod(doc)
	}
	return a.directories, a.problems.Err()
}

// applier holds the state of one Apply call.
type applier struct {
	pod     *corev1.Pod
	spec    map[string]any
	objects ObjectSource
	// mounts is keyed by volume name.
	mounts      map[string][]mount
	directories []Directory
	problems    strictyaml.Problems
	// usedBytes counts the bytes that the Pod has taken from ConfigMaps and Secrets.
	usedBytes int
}

func (a *applier) addProblem(field, format string, args ...any) {
	a.problems = append(a.problems, strictyaml.Problem{Field: field, Message: fmt.Sprintf(format, args...)})
}

// container is a container in both typed and unstructured form.
type container struct {
	corev1.Container
	field string
	doc   map[string]any
}

func (a *applier) listContainers() (all []container) {
	for i, c := range a.pod.Spec.InitContainers {
		all = append(all, container{c, fmt.Sprintf("spec.initContainers[%d]", i), listElement(a.spec, "initContainers", i)})
	}
	for i, c := range a.pod.Spec.Containers {
		all = append(all, container{c, fmt.Sprintf("spec.containers[%d]", i), listElement(a.spec, "containers", i)})
	}
	return all
}

// listElement returns the mapping at index i of a list, or nil if the element is null. The list must exist, which holds
// because the typed Pod was decoded from the same document.
func listElement(parent map[string]any, list string, i int) map[string]any {
	found, _ := parent[list].([]any)[i].(map[string]any)
	return found
}

// getObject returns a ConfigMap or Secret from the Pod's namespace. If the object does not exist, it returns nil and,
// unless the reference is optional, records a problem.
func (a *applier) getObject(field, kind, name string, optional *bool) *Object {
	found := a.objects.Get(kind, a.pod.Namespace, name)
	if found == nil && !isTrue(optional) {
		a.addProblem(field, "%s %s/%s not found in the overlay%s", kind, a.pod.Namespace, name, a.objects.DescribeAlternatives(kind, a.pod.Namespace, name))
	} else if found == nil {
		a.objects.SkipOptional(field, kind, a.pod.Namespace, name)
	}
	return found
}

const (
	// maxPodBytes limits the ConfigMap data that one Pod may use. It equals the limit for a whole overlay.
	maxPodBytes = 8 << 20
	// maxProblems limits the number of problems that are collected. An error message lists fewer than this.
	maxProblems = 100
)

// isOverLimit reports whether processing should stop. A small manifest can refer to the same ConfigMap, or to a missing
// one, any number of times.
func (a *applier) isOverLimit() bool {
	return a.usedBytes > maxPodBytes || len(a.problems) > maxProblems
}

// checkUsable reports whether the Pod may use a key, and records a problem if it may not.
func (a *applier) checkUsable(field string, object *Object, key string) bool {
	reason, isUnusable := object.Unusable[key]
	if isUnusable {
		a.addProblem(field, "%s", reason)
	}
	return !isUnusable
}

// reserveBytes counts a key toward maxPodBytes before it is copied, and reports whether it fits.
func (a *applier) reserveBytes(field string, object *Object, key string) bool {
	const overheadBytes = 64 // Even an empty value uses memory.
	before := a.usedBytes
	a.usedBytes += len(key) + len(object.Data[key]) + len(object.BinaryData[key]) + overheadBytes
	advice := ""
	if encrypted := object.Encrypted[key]; encrypted.SecretKey != nil {
		a.usedBytes += len(encrypted.Text)
		advice = fmt.Sprintf(" and Secrets: each key counts as the full size of %q, so split that file", encrypted.Name)
	}
	if before <= maxPodBytes && a.usedBytes > maxPodBytes {
		a.addProblem(field, "the Pod uses more than %d MiB of ConfigMaps%s", maxPodBytes>>20, advice)
	}
	return a.usedBytes <= maxPodBytes
}

func isTrue(b *bool) bool { return b != nil && *b }

// annotatePod records the digests of the Pod's directories in Annotation.
func (a *applier) annotatePod(doc map[string]any) {
	digests := lists.Map(a.directories, Directory.Digest)
	slices.Sort(digests)
	metadata := doc["metadata"].(map[string]any) // The metadata exists because the Pod has a name.
	annotations, _ := metadata["annotations"].(map[string]any)
	if _, exists := annotations[Annotation]; exists {
		a.addProblem("metadata.annotations["+Annotation+"]", "must not be set: it is managed by perch")
	}
	annotations = maps.Clone(annotations)
	if annotations == nil {
		annotations = map[string]any{}
	}
	annotations[Annotation] = strings.Join(slices.Compact(digests), " ")
	metadata["annotations"] = annotations
}
