package render

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/kustomize/api/resource"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

// configKinds are the kinds of objects that an overlay may render besides Pods.
var configKinds = []string{"ConfigMap", "Secret"}

// configObjects holds the ConfigMaps and Secrets that an overlay renders. They are decoded and validated on first use,
// because there may be hundreds that belong to other Pods.
type configObjects struct {
	walker *walker
	// resources is keyed by kind and then by namespace/name.
	resources map[string]map[string]*resource.Resource
	decoded   map[*resource.Resource]*configmap.Object
	// hasReferences holds the decoded ConfigMaps that refer to node variables.
	hasReferences map[*resource.Resource]bool

	// podWarnings holds the warnings about the Pod that is being rendered.
	podWarnings strictyaml.Problems
	// podUsesVariables is true if that Pod, or a ConfigMap that it uses, refers to node variables.
	podUsesVariables bool
}

// splitConfigObjects separates the ConfigMaps and Secrets from the other objects.
func (w *walker) splitConfigObjects(objects []*resource.Resource) (c *configObjects, others []*resource.Resource) {
	c = &configObjects{
		walker:        w,
		resources:     map[string]map[string]*resource.Resource{"ConfigMap": {}, "Secret": {}},
		decoded:       map[*resource.Resource]*configmap.Object{},
		hasReferences: map[*resource.Resource]bool{},
	}
	for _, object := range objects {
		if ofKind := c.resources[object.GetKind()]; ofKind != nil && object.GetApiVersion() == "v1" {
			ofKind[cmp.Or(object.GetNamespace(), metav1.NamespaceDefault)+"/"+object.GetName()] = object
		} else {
			others = append(others, object)
		}
	}
	return c, others
}

// resolveReferences resolves a Pod's ConfigMap and Secret references and returns the result as a new document. The
// error lists all problems with the Pod that can be detected before the references are resolved. canonical and text are the
// results of encodePod.
func (c *configObjects) resolveReferences(doc map[string]any, canonical, text []byte, nodeName string) (map[string]any, []configmap.Directory, error) {
	_, checkErr := c.walker.src.cache.unresolvedPods.get(podNodeKey(canonical, nodeName), canonical, func() (struct{}, error) {
		_, err := podcheck.CheckWithConfigMaps(text, nodeName)
		return struct{}{}, err
	})
	m, err := fromDocument(doc)
	if err != nil {
		return nil, nil, errors.Join(checkErr, err)
	}
	dirs, applyErr := configmap.Apply(m.doc, m.Pod, c)
	var problems strictyaml.Problems
	for _, err := range []error{checkErr, applyErr} {
		if ps, ok := errors.AsType[strictyaml.Problems](err); ok {
			problems = append(problems, ps...)
		}
	}
	return m.doc, dirs, problems.Err()
}

// Get returns a ConfigMap or Secret, or nil if the overlay does not render one with that name.
func (c *configObjects) Get(kind, namespace, name string) *configmap.Object {
	key := namespace + "/" + name
	object := c.get(kind, key)
	c.podUsesVariables = c.podUsesVariables || c.hasReferences[c.resources[kind][key]]
	return object
}

func (c *configObjects) get(kind, name string) *configmap.Object {
	res := c.resources[kind][name]
	if res == nil || c.decoded[res] != nil {
		return c.decoded[res]
	}
	object := &configmap.Object{ConfigMap: new(corev1.ConfigMap)}
	var problems strictyaml.Problems
	c.decoded[res] = object
	if text, err := c.walker.src.cache.encodeObject(res); err != nil {
		problems.Add("", "%v", err)
	} else if kind == "Secret" {
		problems = c.readSecret(res, text, object)
		c.warnAboutSecretReferences(res, object.BinaryData)
	} else {
		object.ConfigMap, problems = c.readConfigMap(res, text)
		c.warnAboutEncodedReferences(res, object.ConfigMap)
		object.Unusable = c.findCiphertext(name, object.ConfigMap)
	}
	for _, p := range problems {
		c.addProblem(kind, name, p)
	}
	return object
}

// readConfigMap substitutes the node variables in a ConfigMap, whose JSON form is text, and then decodes and validates it.
func (c *configObjects) readConfigMap(res *resource.Resource, text []byte) (*corev1.ConfigMap, strictyaml.Problems) {
	if !bytes.Contains(text, []byte("${")) && !nearMissPattern.Match(text) {
		return podcheck.DecodeConfigMap(text)
	}
	doc, err := c.walker.toUnstructured(res)
	if err != nil {
		return new(corev1.ConfigMap), toProblems(err)
	}
	s := c.walker.newSubstitution()
	doc = s.substituteFields(doc, "", "data")
	// A kustomization's labels and annotations are added to its ConfigMaps as well as to its Pods.
	doc["metadata"] = s.substituteFields(cloneMapping(doc["metadata"]), "metadata.", "labels", "annotations")
	c.hasReferences[res] = len(s.firstReferences) > 0
	isSubstituted := c.walker.finishSubstitution(s, "", func(field string) location { return c.locateContent(res, field) })
	if text, err = json.Marshal(doc); err != nil {
		return new(corev1.ConfigMap), toProblems(err)
	}
	configMap, problems := podcheck.DecodeConfigMap(text)
	if !isSubstituted {
		return configMap, nil // The references that remain would cause follow-up errors.
	}
	return configMap, problems
}

// locateContent returns the source location of a field of a ConfigMap. For a key that a generator reads from a file, it
// returns that file.
func (c *configObjects) locateContent(res *resource.Resource, field string) location {
	if key, isData := strings.CutPrefix(field, "data."); isData {
		field = "data[" + key + "]"
	}
	at, _ := c.locate(res, strictyaml.Problem{Field: field})
	for _, g := range c.walker.generators {
		for _, source := range g.keys {
			if source.location == at && source.file != "" {
				return location{file: source.file}
			}
		}
	}
	return at
}

func (c *configObjects) addProblem(kind, name string, p strictyaml.Problem) {
	at, p := c.locate(c.resources[kind][name], p)
	c.walker.addProblem(at.file, at.line, p.Field, "%s %s: %s", kind, name, p.Message)
}

// locate returns the source location of a problem with a ConfigMap or Secret, and the problem as it applies to that
// source.
func (c *configObjects) locate(object *resource.Resource, p strictyaml.Problem) (location, strictyaml.Problem) {
	w := c.walker
	origin := w.takeOrigin(object, nil)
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
	for _, doc := range w.findDocuments(origin, object.GetName()) {
		kind, _ := doc.Scalar("kind")
		name, _ := doc.Scalar("metadata.name")
		if kind == object.GetKind() && len(name) > longestName {
			longestName = len(name)
			at.line = doc.NearestLine(p.Field)
		}
	}
	return at, p
}

func stringDataOf(object *resource.Resource) map[string]any {
	value, _ := object.GetFieldValue("stringData") //nolint:errcheck // A missing field has no keys.
	values, _ := value.(map[string]any)
	return values
}

// SkipOptional warns if the missing object exists in another namespace, which is rarely intended.
func (c *configObjects) SkipOptional(field, kind, namespace, name string) {
	if other := c.findInOtherNamespace(kind, namespace, name); other != "" {
		c.podWarnings.Add(field, "runs without the optional %s %s/%s, because %s is in another namespace: set `namespace: %[2]s` in the kustomization", kind, namespace, name, other)
	}
}

// findInOtherNamespace returns the namespace/name of an object with the given name, with or without a hash suffix, in
// another namespace.
func (c *configObjects) findInOtherNamespace(kind, namespace, name string) string {
	for _, other := range slices.Sorted(maps.Keys(c.resources[kind])) {
		otherNamespace, otherName, _ := strings.Cut(other, "/")
		suffix, hasName := strings.CutPrefix(otherName, name)
		isSameName := hasName && (suffix == "" || hashSuffixPattern.MatchString(suffix))
		if otherNamespace != namespace && isSameName {
			return other
		}
	}
	return ""
}

// hashSuffixPattern matches the suffix that kustomize adds to the name of a generated object (api/hasher/hasher.go, encode).
var hashSuffixPattern = regexp.MustCompile(`^-[2456789bcdfghkmt]{10}$`)

// DescribeAlternatives lists the existing objects of a kind. kustomize appends a content hash to a generated name, but
// updates references only in Pods of the same namespace.
func (c *configObjects) DescribeAlternatives(kind, namespace, name string) string {
	names := slices.Sorted(maps.Keys(c.resources[kind]))
	if len(names) == 0 {
		return "; the overlay has no " + kind + "s: use a " + strings.ToLower(kind[:1]) + kind[1:] + "Generator to create one from files"
	}
	if other := c.findInOtherNamespace(kind, namespace, name); other != "" {
		return fmt.Sprintf("; found %s in another namespace: set `namespace: %s` in the kustomization", other, namespace)
	}
	const maxListed = 10
	names = lists.Abbreviate(names, maxListed, "%d more")
	return "; available: " + strings.Join(names, ", ")
}
