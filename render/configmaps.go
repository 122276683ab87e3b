package render

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/kustomize/api/resource"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

// configKinds are the kinds of objects that an overlay may render besides Pods.
var configKinds = []string{"ConfigMap", "Secret"}

// configs are the ConfigMaps and Secrets that an overlay renders. One is read, and checked, once a Pod asks for it: there may be hundreds,
// for other Pods.
type configs struct {
	walker *walker
	found  map[string]map[string]*resource.Resource // by kind, and by namespace/name
	read   map[*resource.Resource]*configmap.Object
	fleet  *nodeselect.Fleet // nil: it was not needed yet

	podWarnings strictyaml.Problems // about the Pod that is being rendered
}

// configs returns those among some objects, and the others.
func (w *walker) configs(objects []*resource.Resource) (c *configs, others []*resource.Resource) {
	c = &configs{walker: w, found: map[string]map[string]*resource.Resource{"ConfigMap": {}, "Secret": {}}, read: map[*resource.Resource]*configmap.Object{}}
	for _, object := range objects {
		if ofKind := c.found[object.GetKind()]; ofKind != nil && object.GetApiVersion() == "v1" {
			ofKind[cmp.Or(object.GetNamespace(), metav1.NamespaceDefault)+"/"+object.GetName()] = object
		} else {
			others = append(others, object)
		}
	}
	return c, others
}

// apply puts ConfigMaps and Secrets into their places in a Pod, and returns that as a document of its own. The error says everything that is wrong with the Pod, but for what
// only shows afterwards.
func (c *configs) apply(doc map[string]any, text []byte, nodeName string) (map[string]any, []configmap.Folder, error) {
	_, refused := podcheck.CheckWithConfigMaps(text, nodeName)
	m, err := fromDocument(doc)
	if err != nil {
		return nil, nil, errors.Join(refused, err)
	}
	folders, missing := configmap.Apply(m.doc, m.Pod, c)
	var all strictyaml.Problems
	for _, err := range []error{refused, missing} {
		if ps, is := errors.AsType[strictyaml.Problems](err); is {
			all = append(all, ps...)
		}
	}
	return m.doc, folders, all.Err()
}

// Get returns a ConfigMap or Secret, nil if the overlay renders none of that name.
func (c *configs) Get(kind, namespace, name string) *configmap.Object {
	return c.get(kind, namespace+"/"+name)
}

func (c *configs) get(kind, name string) *configmap.Object {
	found := c.found[kind][name]
	if found == nil || c.read[found] != nil {
		return c.read[found]
	}
	object, problems := &configmap.Object{ConfigMap: new(corev1.ConfigMap)}, strictyaml.Problems(nil)
	c.read[found] = object
	if text, err := found.MarshalJSON(); err != nil {
		problems.Add("", "%v", err)
	} else if kind == "Secret" {
		problems = c.readSecret(found, text, object)
	} else {
		object.ConfigMap, problems = podcheck.ConfigMap(text)
		object.Unusable = c.findCiphertext(name, object.ConfigMap)
	}
	for _, p := range problems {
		c.problem(kind, name, p)
	}
	return object
}

func (c *configs) problem(kind, name string, p strictyaml.Problem) {
	at, p := c.locate(c.found[kind][name], p)
	c.walker.problem(at.file, at.line, p.Field, "%s %s: %s", kind, name, p.Message)
}

// locate finds where a problem of a ConfigMap or Secret was written, and returns the problem in the terms of that place.
func (c *configs) locate(object *resource.Resource, p strictyaml.Problem) (from, strictyaml.Problem) {
	w := c.walker
	origin := w.origin(object, nil)
	if at, p, found := w.locateInGenerator(object.GetKind(), object.GetName(), origin, p); found {
		return at, p
	}
	// Kubernetes validates a Secret after it has moved stringData into data.
	if key, isData := strings.CutPrefix(p.Field, "data["); isData {
		if _, inStringData := stringDataOf(object)[strings.TrimSuffix(key, "]")]; inStringData {
			p.Field = "stringData[" + key
		}
	}
	at := w.locate(nil, object.GetName(), p.Field, origin)
	if at.file != origin {
		return at, p
	}
	// A file may also hold a Pod or another object with a similar name.
	longestName := 0
	for _, doc := range w.documentsOf(origin, object.GetName()) {
		kind, _ := doc.Scalar("kind")
		name, _ := doc.Scalar("metadata.name")
		if kind == object.GetKind() && len(name) > longestName {
			longestName = len(name)
			at.line = doc.Near(p.Field)
		}
	}
	return at, p
}

func stringDataOf(object *resource.Resource) map[string]any {
	value, _ := object.GetFieldValue("stringData") //nolint:errcheck // a missing field has no keys
	values, _ := value.(map[string]any)
	return values
}

// SkipOptional warns if the missing object exists in another namespace, which is rarely intended.
func (c *configs) SkipOptional(field, kind, namespace, name string) {
	if other := c.findInOtherNamespace(kind, namespace, name); other != "" {
		c.podWarnings.Add(field, "runs without the optional %s %s/%s, because %s is in another namespace: set `namespace: %[2]s` in the kustomization", kind, namespace, name, other)
	}
}

// findInOtherNamespace returns the namespace/name of an object that has a name, with or without a hash suffix, in another namespace.
func (c *configs) findInOtherNamespace(kind, namespace, name string) string {
	for _, other := range slices.Sorted(maps.Keys(c.found[kind])) {
		otherNamespace, otherName, _ := strings.Cut(other, "/")
		suffix, hasName := strings.CutPrefix(otherName, name)
		if otherNamespace != namespace && hasName && (suffix == "" || hashSuffix.MatchString(suffix)) {
			return other
		}
	}
	return ""
}

// hashSuffix matches the suffix that kustomize adds to the name of a generated object (api/hasher/hasher.go, encode).
var hashSuffix = regexp.MustCompile(`^-[2456789bcdfghkmt]{10}$`)

// Others says which there are of a kind. kustomize names one by a hash of its content, and tells that to Pods of the same namespace only.
func (c *configs) Others(kind, namespace, name string) string {
	names := slices.Sorted(maps.Keys(c.found[kind]))
	if len(names) == 0 {
		return ", nor any other: " + strings.ToLower(kind[:1]) + kind[1:] + "Generator makes one of files"
	}
	if other := c.findInOtherNamespace(kind, namespace, name); other != "" {
		return fmt.Sprintf("; there is %s: give both one namespace, by `namespace: %s` in the kustomization", other, namespace)
	}
	const few = 10
	if more := len(names) - few; more > 0 {
		names = append(names[:few], fmt.Sprintf("%d more", more))
	}
	return "; there are " + strings.Join(names, ", ")
}
