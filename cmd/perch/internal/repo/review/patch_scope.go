package review

//lint:file-ignore SA1019 Repositories may use deprecated fields, which must also be checked.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/resid"

	"github.com/perch-gitops/perch/render"
)

// patchScope holds the objects that a patch can select.
type patchScope struct {
	objects []scopeObject
	// isInexact is true after a step whose effect on the objects is unknown, such as a transformer. A target then also
	// counts as matched if it selects a rendered Pod.
	isInexact bool
}

// scopeObject holds the fields by which a target selects an object. Its maps are shared, and are replaced instead of modified.
type scopeObject struct {
	gvk                          resid.Gvk
	name, originalName           string
	namespace, originalNamespace string
	labels, annotations          map[string]string
}

func newScopeObject(apiVersion, kind, namespace, name string) scopeObject {
	group, version := resid.ParseGroupVersion(apiVersion)
	namespace = cmp.Or(namespace, metav1.NamespaceDefault)
	return scopeObject{
		gvk:  resid.Gvk{Group: group, Version: version, Kind: kind},
		name: name, originalName: name,
		namespace: namespace, originalNamespace: namespace,
	}
}

func (s *patchScope) addDocuments(documents []objectDocument) {
	for _, d := range documents {
		s.isInexact = s.isInexact || d.isUnreadable
		if d.Kind != "" {
			object := newScopeObject(d.APIVersion, d.Kind, d.Metadata.Namespace, d.Metadata.Name)
			object.mergeMetadata(d)
			s.objects = append(s.objects, object)
		}
	}
}

func (s *patchScope) addGenerated(kind string, args types.GeneratorArgs, common *types.GeneratorOptions) {
	object := newScopeObject("v1", kind, args.Namespace, args.Name)
	for _, options := range []*types.GeneratorOptions{common, args.Options} {
		if options != nil {
			object.labels = labels.Merge(object.labels, options.Labels)
			object.annotations = labels.Merge(object.annotations, options.Annotations)
		}
	}
	s.objects = append(s.objects, object)
}

// applyCommonMetadata applies the fields of a kustomization that change the metadata of all its objects.
func (s *patchScope) applyCommonMetadata(k types.Kustomization) {
	added := labels.Set(k.CommonLabels)
	for _, entry := range k.Labels {
		added = labels.Merge(entry.Pairs, added)
	}
	for i := range s.objects {
		object := &s.objects[i]
		object.namespace = cmp.Or(k.Namespace, object.namespace)
		object.name = k.NamePrefix + object.name + k.NameSuffix
		object.labels = labels.Merge(object.labels, added)
		object.annotations = labels.Merge(object.annotations, k.CommonAnnotations)
	}
}

// applyPatch applies the documents of a patch to the metadata of the objects that it selects.
func (s *patchScope) applyPatch(patch types.Patch, documents []objectDocument) {
	for _, d := range documents {
		s.isInexact = s.isInexact || d.isUnreadable
		isSelected := func(o scopeObject) bool {
			isInNamespace := slices.Contains([]string{o.namespace, o.originalNamespace}, cmp.Or(d.Metadata.Namespace, metav1.NamespaceDefault))
			return o.gvk.Kind == d.Kind && isInNamespace && slices.Contains([]string{o.name, o.originalName}, d.Metadata.Name)
		}
		if patch.Target != nil {
			conditions := listConditions(*patch.Target)
			isSelected = func(o scopeObject) bool { return countMetConditions(conditions, o) == len(conditions) }
		}
		if d.Directive == "delete" {
			s.objects = slices.DeleteFunc(s.objects, isSelected)
			continue
		}
		for i := range s.objects {
			if isSelected(s.objects[i]) && !s.objects[i].applyDocument(d, patch.Options) {
				s.isInexact = true
			}
		}
	}
}

// applyDocument applies one document of a patch, and reports whether the result is exact.
func (o *scopeObject) applyDocument(d objectDocument, options *types.PatchArgs) (isExact bool) {
	o.mergeMetadata(d)
	if options != nil && options.AllowNameChange {
		o.name = cmp.Or(d.Metadata.Name, o.name)
	}
	if options != nil && options.AllowKindChange {
		o.gvk.Kind = cmp.Or(d.Kind, o.gvk.Kind)
	}
	isExact = true
	for _, operation := range d.operations {
		isExact = o.applyOperation(operation) && isExact
	}
	return isExact
}

func (o *scopeObject) mergeMetadata(d objectDocument) {
	o.labels = mergeValues(o.labels, d.Metadata.Labels)
	o.annotations = mergeValues(o.annotations, d.Metadata.Annotations)
}

// pointerUnescaper decodes an element of a JSON pointer (RFC 6901).
var pointerUnescaper = strings.NewReplacer("~1", "/", "~0", "~")

// applyOperation applies an operation of a JSON patch, and reports whether the result is exact.
func (o *scopeObject) applyOperation(operation patchOperation) (isExact bool) {
	isIrrelevant := operation.Op == "test" || strings.HasPrefix(operation.Path, "/spec") || strings.HasPrefix(operation.Path, "/data")
	if isIrrelevant {
		return true
	}
	var value *string
	if text, isText := operation.Value.(string); isText {
		value = &text
	} else if operation.Op != "remove" {
		return false
	}
	label, isLabel := strings.CutPrefix(operation.Path, "/metadata/labels/")
	annotation, isAnnotation := strings.CutPrefix(operation.Path, "/metadata/annotations/")
	switch {
	case isLabel:
		o.labels = mergeValues(o.labels, map[string]*string{pointerUnescaper.Replace(label): value})
	case isAnnotation:
		o.annotations = mergeValues(o.annotations, map[string]*string{pointerUnescaper.Replace(annotation): value})
	case operation.Path == "/metadata/name" && value != nil:
		o.name = *value
	case operation.Path == "/metadata/namespace" && value != nil:
		o.namespace = *value
	default:
		return false
	}
	return true
}

// mergeValues returns values with some changes, in which nil removes a key.
func mergeValues(values map[string]string, changes map[string]*string) map[string]string {
	merged := map[string]string{}
	maps.Copy(merged, values)
	for key, value := range changes {
		if value == nil {
			delete(merged, key)
		} else {
			merged[key] = *value
		}
	}
	return merged
}

// describeMismatch returns the reason why a target selects no object, or an empty string if it selects one.
func (s *patchScope) describeMismatch(target types.Selector, rendered render.Manifests) string {
	conditions := listConditions(target)
	mostMet := 0
	for _, object := range s.objects {
		if mostMet = max(mostMet, countMetConditions(conditions, object)); mostMet == len(conditions) {
			return ""
		}
	}
	selectsRenderedPod := slices.ContainsFunc(rendered, func(m render.Manifest) bool { return selectsPod(conditions, m) })
	switch {
	case selectsRenderedPod && s.isInexact, len(conditions) == 0:
		return ""
	case selectsRenderedPod:
		return "the target matches a Pod only after this patch has run, so the patch has no effect; a patch sees only the resources " +
			"of its own kustomization, before that sets their namespace, name or labels; correct the target, or move the patch to the overlay"
	}
	return conditions[mostMet].problem + ", so this patch has no effect"
}

// selectsPod reports whether a rendered Pod meets all conditions of a target.
func selectsPod(conditions []condition, m render.Manifest) bool {
	pod := newScopeObject("v1", "Pod", m.Namespace, m.Name)
	pod.labels = m.Pod.Labels
	pod.annotations = m.Pod.Annotations
	return countMetConditions(conditions, pod) == len(conditions)
}

// condition is one field of a target.
type condition struct {
	isMet func(scopeObject) bool
	// problem describes the mistake if objects meet the earlier conditions, but none meets this one.
	problem string
}

// listConditions returns the conditions of Select in kustomize (api/resmap/reswrangler.go). It omits an invalid one, for
// which kustomize fails.
func listConditions(target types.Selector) []condition {
	patterns, err := types.NewSelectorRegex(&target)
	if err != nil {
		return nil
	}
	kind := cmp.Or(target.Kind, "Pod")
	conditions := []condition{
		{func(o scopeObject) bool { return patterns.MatchGvk(o.gvk) }, describeType(target.Gvk)},
		{
			func(o scopeObject) bool { return patterns.MatchName(o.name) || patterns.MatchName(o.originalName) },
			fmt.Sprintf("no %s is named %q", kind, target.Name),
		},
		{
			func(o scopeObject) bool {
				return patterns.MatchNamespace(o.namespace) || patterns.MatchNamespace(o.originalNamespace)
			},
			fmt.Sprintf("no such %s is in the namespace %q", kind, target.Namespace),
		},
	}
	if selector, err := labels.Parse(target.LabelSelector); err == nil {
		isMet := func(o scopeObject) bool { return selector.Matches(labels.Set(o.labels)) }
		conditions = append(conditions, condition{isMet, fmt.Sprintf("no such %s has the labels %q", kind, target.LabelSelector)})
	}
	if selector, err := labels.Parse(target.AnnotationSelector); err == nil {
		isMet := func(o scopeObject) bool { return selector.Matches(labels.Set(o.annotations)) }
		conditions = append(conditions, condition{isMet, fmt.Sprintf("no such %s has the annotations %q", kind, target.AnnotationSelector)})
	}
	return conditions
}

// describeType returns the problem of a target whose group, version and kind match no object.
func describeType(gvk resid.Gvk) string {
	switch {
	case gvk.Group != "":
		return fmt.Sprintf("no object is in the group %q (Pods, ConfigMaps and Secrets have no group)", gvk.Group)
	case gvk.Version != "" && gvk.Version != "v1":
		return fmt.Sprintf("no object has the version %q", gvk.Version)
	case gvk.Kind != "":
		return fmt.Sprintf("no object has the kind %q", gvk.Kind)
	}
	return "there is no object to patch"
}

// countMetConditions returns the number of leading conditions that an object meets.
func countMetConditions(conditions []condition, object scopeObject) int {
	if i := slices.IndexFunc(conditions, func(c condition) bool { return !c.isMet(object) }); i >= 0 {
		return i
	}
	return len(conditions)
}
