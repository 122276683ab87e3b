// Package configmap gives a static Pod what ConfigMaps give any other: folders of its node in place of volumes, and values in place of
// references. Pure.
//
// What a container finds there is what the kubelet would have put there. The places in its sources are named where that is not obvious.
package configmap

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Objects are the ConfigMaps and Secrets that may be used; kind is one of these two words. Secrets are for volumes only: whoever can read Pods
// in the cluster reads their environment.
type Objects interface {
	// Get returns one, nil if there is none of that name.
	Get(kind, namespace, name string) *Object
	// Others lists the objects of a kind, for the error about a missing one.
	Others(kind, namespace, name string) string
	// SkipOptional is called for a field of the Pod that refers to an optional object which is missing.
	SkipOptional(field, kind, namespace, name string)
}

// Object is a ConfigMap, or a Secret as one that has nothing but BinaryData.
type Object struct {
	*corev1.ConfigMap
	Encrypted map[string]Encrypted // of a Secret: by key, the values that sops has encrypted
	Unusable  map[string]string    // by key, the reason why no Pod may use a value
}

// Apply puts ConfigMaps and Secrets into their places in a Pod, of which doc is the generic document, and returns the folders that it mounts then.
// The error is of type strictyaml.Problems; doc is of no use after one. The Pod may be one that the kubelet refuses.
func Apply(doc map[string]any, pod *corev1.Pod, from Objects) ([]Folder, error) {
	a := &applying{pod: pod, from: from, mounts: map[string][]mount{}}
	a.spec, _ = doc["spec"].(map[string]any)
	containers := a.containers()
	for _, c := range containers {
		a.findMounts(c)
	}
	for i, volume := range pod.Spec.Volumes {
		a.volume(fmt.Sprintf("spec.volumes[%d]", i), volume, element(a.spec, "volumes", i))
	}
	for _, c := range containers {
		a.environment(c)
	}
	if len(a.folders) > 0 {
		a.annotate(doc)
	}
	return a.folders, a.problems.Err()
}

type applying struct {
	pod      *corev1.Pod
	spec     map[string]any
	from     Objects
	mounts   map[string][]mount // by volume
	folders  []Folder
	problems strictyaml.Problems
	bytes    int // that it has taken from ConfigMaps
}

func (a *applying) problem(field, format string, args ...any) {
	a.problems = append(a.problems, strictyaml.Problem{Field: field, Message: fmt.Sprintf(format, args...)})
}

// container is one container as Kubernetes' type, and as it is written.
type container struct {
	corev1.Container
	field   string
	written map[string]any
}

func (a *applying) containers() (all []container) {
	for i, c := range a.pod.Spec.InitContainers {
		all = append(all, container{c, fmt.Sprintf("spec.initContainers[%d]", i), element(a.spec, "initContainers", i)})
	}
	for i, c := range a.pod.Spec.Containers {
		all = append(all, container{c, fmt.Sprintf("spec.containers[%d]", i), element(a.spec, "containers", i)})
	}
	return all
}

// element is a mapping in a list, nil where null is written. The typed Pod was read from the same document, so the list is there.
func element(of map[string]any, list string, i int) map[string]any {
	found, _ := of[list].([]any)[i].(map[string]any)
	return found
}

// get returns a ConfigMap or Secret of the Pod's namespace. One that is optional may be missing.
func (a *applying) get(field, kind, name string, optional *bool) *Object {
	found := a.from.Get(kind, a.pod.Namespace, name)
	if found == nil && !is(optional) {
		a.problem(field, "the overlay renders no %s %s/%s%s", kind, a.pod.Namespace, name, a.from.Others(kind, a.pod.Namespace, name))
	} else if found == nil {
		a.from.SkipOptional(field, kind, a.pod.Namespace, name)
	}
	return found
}

// What a Pod may take from ConfigMaps, in bytes: as much as a whole overlay may render. And how many problems are looked for: an error names fewer.
const mostBytes, enoughProblems = 8 << 20, 100

// ended reports whether there is no use in going on. A few kilobytes can name one ConfigMap, or a missing one, any number of times.
func (a *applying) ended() bool { return a.bytes > mostBytes || len(a.problems) > enoughProblems }

// isUsable reports whether the Pod may use a key, and records a problem if it may not.
func (a *applying) isUsable(field string, from *Object, key string) bool {
	reason, isUnusable := from.Unusable[key]
	if isUnusable {
		a.problem(field, "%s", reason)
	}
	return !isUnusable
}

// fits counts what is taken of a ConfigMap, before it is copied.
func (a *applying) fits(field string, from *Object, key string) bool {
	const more = 64 // what an empty one costs
	before := a.bytes
	a.bytes += len(key) + len(from.Data[key]) + len(from.BinaryData[key]) + more
	advice := ""
	if encrypted := from.Encrypted[key]; encrypted.SecretKey != nil {
		a.bytes += len(encrypted.Text)
		advice = fmt.Sprintf(" and Secrets: each key counts with the whole size of %q, so split that file", encrypted.Name)
	}
	if before <= mostBytes && a.bytes > mostBytes {
		a.problem(field, "with this the Pod uses more than %d MiB of ConfigMaps%s", mostBytes>>20, advice)
	}
	return a.bytes <= mostBytes
}

func is(b *bool) bool { return b != nil && *b }

// annotate names the folders on the Pod; see Annotation.
func (a *applying) annotate(doc map[string]any) {
	var digests []string
	for _, folder := range a.folders {
		digests = append(digests, folder.Digest())
	}
	slices.Sort(digests)
	metadata := doc["metadata"].(map[string]any) // it has the name
	annotations, _ := metadata["annotations"].(map[string]any)
	if _, there := annotations[Annotation]; there {
		a.problem("metadata.annotations["+Annotation+"]", "must not be given: perch sets it")
	}
	annotations = maps.Clone(annotations)
	if annotations == nil {
		annotations = map[string]any{}
	}
	annotations[Annotation] = strings.Join(slices.Compact(digests), " ")
	metadata["annotations"] = annotations
}
