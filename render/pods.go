package render

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"

	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/resource"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

// originAnnotation is the annotation in which kustomize records an object's source file. The walker enables it, and
// takeOrigin removes it.
const originAnnotation = "config.kubernetes.io/origin"

// maxFileNameBytes leaves room for the suffix of a temporary file within the 255-byte limit on file names.
const maxFileNameBytes = 220

// renderPods converts kustomize's output to manifests and records any problems.
func (w *walker) renderPods(objects resmap.ResMap, nodeName string) (Manifests, error) {
	if objects.Size() == 0 {
		w.addProblem("", 0, "", "renders nothing: refusing to treat this as a request to remove all Pods")
	}
	if objects.Size() > w.src.limits.maxObjects {
		w.addProblem("", 0, "", "renders %d objects, exceeding the limit of %d", objects.Size(), w.src.limits.maxObjects)
		return nil, nil
	}
	if len(w.deferredProblems) > 0 && slices.ContainsFunc(objects.Resources(), hasSopsField) {
		w.problems = append(w.problems, w.deferredProblems...)
		return nil, nil
	}
	configs, others := w.splitConfigObjects(objects.Resources())
	configs.checkSecrets()
	if len(others) == 0 && objects.Size() > 0 {
		w.addProblem("", 0, "", "renders no Pods, only ConfigMaps or Secrets: refusing to treat this as a request to remove all Pods")
	}
	var ms Manifests
	size := 0
	for _, object := range others {
		m, ok, err := w.renderObject(object, nodeName, configs)
		if err != nil {
			return nil, err
		}
		if size += len(m.Data) + m.volumeBytes(); size > w.src.limits.maxRenderedBytes {
			w.addProblem("", 0, "", "rendered output exceeds %d bytes", w.src.limits.maxRenderedBytes)
			return nil, nil
		}
		if ok {
			ms = append(ms, m)
		}
	}
	if len(ms) > 0 {
		ms[0].warnings = w.warnings
	}
	return ms, nil
}

// sharedPodKey identifies a manifest that all nodes with equivalent names share, regardless of their variables.
type sharedPodKey struct {
	object *resource.Resource
	// nodeName is the result of nodeNameKey.
	nodeName string
}

// renderObject returns the manifest of one object, and reports whether the object is valid. In a Batch, a Pod that uses
// no variables is validated only once, even if other Pods of the overlay differ between nodes.
func (w *walker) renderObject(object *resource.Resource, nodeName string, configs *configObjects) (Manifest, bool, error) {
	canShare := w.sharedPods != nil && w.vars != nil
	key := sharedPodKey{object, nodeNameKey(nodeName, hasNodeName(object))}
	if m, isCached := w.sharedPods[key]; isCached && canShare {
		return m, true, nil
	}
	doc, err := w.toUnstructured(object)
	if err != nil {
		return Manifest{}, false, err
	}
	origin := w.takeOrigin(object, doc)
	earlierWarnings := len(w.warnings)
	m, ok := w.renderPod(doc, origin, nodeName, configs)
	hasFindings := len(w.problems) > 0 || len(w.warnings) > earlierWarnings
	if canShare && !hasFindings && !configs.podUsesVariables {
		w.sharedPods[key] = m
	}
	return m, ok, nil
}

// toUnstructured converts an object to the unstructured JSON form that the digest covers.
func (w *walker) toUnstructured(object *resource.Resource) (map[string]any, error) {
	text, err := w.src.cache.encodeObject(object)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", object.CurId(), err)
	}
	var doc map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, &doc); err != nil {
		return nil, fmt.Errorf("decode %s: %w", object.CurId(), err)
	}
	return doc, nil
}

// takeOrigin returns the source file of an object, or an empty string if it is unknown, and removes the origin
// annotation from doc.
func (w *walker) takeOrigin(object *resource.Resource, doc map[string]any) string {
	metadata, _ := doc["metadata"].(map[string]any)
	if annotations, ok := metadata["annotations"].(map[string]any); ok {
		delete(annotations, originAnnotation)
		if len(annotations) == 0 {
			delete(metadata, "annotations")
		}
	}
	o, err := object.GetOrigin()
	if err != nil || o == nil {
		return ""
	}
	return path.Join(w.overlay, restoreTreePaths(cmp.Or(o.Path, o.ConfiguredIn)))
}

// renderPod substitutes the node variables in one object, validates it and returns its manifest.
func (w *walker) renderPod(doc map[string]any, origin, nodeName string, configs *configObjects) (Manifest, bool) {
	apiVersion, kind := fmt.Sprint(doc["apiVersion"]), fmt.Sprint(doc["kind"])
	metadata, _ := doc["metadata"].(map[string]any)
	name := fmt.Sprint(metadata["name"])
	if apiVersion != "v1" || kind != "Pod" {
		at := w.locate(nil, name, "kind", origin)
		for _, configKind := range configKinds {
			if strings.EqualFold(kind, configKind) {
				w.addProblem(at.file, at.line, "", "%s %q (%s): a %s must have apiVersion: v1 and kind: %[4]s", kind, name, apiVersion, configKind)
				return Manifest{}, false
			}
		}
		w.addProblem(at.file, at.line, "", "%s %q (%s): only Pods can be rendered, because the kubelet runs only Pods from files", kind, name, apiVersion)
		return Manifest{}, false
	}
	pod := name
	if ns, ok := metadata["namespace"]; ok {
		pod = fmt.Sprint(ns) + "/" + name
	}
	s := w.newSubstitution()
	substituted := s.substituteFields(doc, "", "metadata", "spec")
	source := sync.OnceValue(func() []byte { return marshal(doc) })
	locateInSource := func(field string) location { return w.locate(source(), name, field, origin) }
	if !w.finishSubstitution(s, pod, locateInSource) {
		return Manifest{}, false
	}
	configs.podWarnings = nil
	configs.podUsesVariables = len(s.firstReferences) > 0
	m, text, err := configs.buildManifest(substituted, nodeName)
	if err != nil {
		for _, p := range toProblems(err) {
			at := w.locate(text, name, p.Field, origin)
			if patchAt, explanation := w.explainAddedContainer(text, name, p.Field, at.file); explanation != "" {
				at = patchAt
				p.Message += explanation
			}
			if ref, found := s.findReference(p.Field); found {
				at = w.locateReference(ref, locateInSource(ref.source))
				p.Message += s.explainInvalidValue(ref, p.Message)
			}
			w.problems = append(w.problems, Problem{Overlay: w.overlay, File: at.file, Line: at.line, Pod: pod, Field: p.Field, Message: p.Message})
		}
		return Manifest{}, false
	}
	for _, p := range configs.podWarnings {
		at := w.locate(m.Source, name, p.Field, origin)
		w.addWarningAt(at, "Pod %s: %s", pod, p.Message)
	}
	for _, p := range podcheck.FindUnmountedFiles(m.Pod) {
		w.addWarningAt(w.locate(text, name, p.Field, origin), "Pod %s: %s", pod, p.Message)
	}
	w.warnAboutOverriddenFlags(m.Pod, pod, func(field, word string) location {
		if ref, found := s.findReference(field); found {
			return w.locateReference(ref, locateInSource(ref.source))
		}
		return w.locateText(word, w.locate(text, name, field, origin))
	})
	m.Overlay = w.overlay
	m.origin = origin
	return m, true
}

// buildManifest validates a Pod, resolves its ConfigMap and Secret references, and returns its manifest. Any error
// refers to the returned text.
func (c *configObjects) buildManifest(doc map[string]any, nodeName string) (m Manifest, text []byte, err error) {
	cache := c.walker.src.cache
	canonical, text := cache.encodePod(doc)
	if err := c.walker.checkNoPlaceholder(text); err != nil {
		return m, text, err
	}
	var volumes []configmap.Directory
	var source []byte
	if bytes.Contains(text, []byte("configMap")) || bytes.Contains(text, []byte("secret")) {
		source = text
		if doc, volumes, err = c.resolveReferences(doc, canonical, text, nodeName); err != nil {
			return m, text, err
		}
		// The Pod may contain these words without referring to any object.
		if canonical, text = cache.encodePod(doc); bytes.Equal(source, text) {
			source = nil
		}
	}
	m, err = cache.manifests.get(podNodeKey(canonical, nodeName), canonical, func() (Manifest, error) {
		return decodeManifest(doc, text, nodeName)
	})
	if err != nil {
		return m, text, err
	}
	m.Volumes = volumes
	m.Source = source
	return m, text, checkManifestLimits(m).Err()
}

// decodeManifest validates a Pod without references, whose YAML form is text, and returns its manifest.
func decodeManifest(doc map[string]any, text []byte, nodeName string) (Manifest, error) {
	if _, err := podcheck.Check(text, nodeName); err != nil {
		return Manifest{}, err
	}
	m, err := fromDocument(doc)
	if err != nil {
		return m, err
	}
	m.File = FileName(m.Namespace, m.Name)
	// Encoding is the most expensive step when many nodes are rendered, so it is repeated only if necessary.
	if m.Data = text; !reflect.DeepEqual(m.doc, doc) {
		m.Data = marshal(m.doc)
	}
	m.content = m.Data
	return m, nil
}

// checkManifestLimits checks the limits on a manifest's file name, size and wave.
func checkManifestLimits(m Manifest) (problems strictyaml.Problems) {
	if len(m.File) > maxFileNameBytes {
		problems.Add("metadata.name", "file name %s exceeds %d bytes", m.File, maxFileNameBytes)
	}
	// The stamp adds only two annotations, so a manifest that is far below the limit need not be encoded again.
	if len(m.Data) > maxManifestBytes/2 {
		if n := len(m.Bytes(math.MaxInt32)); n >= maxManifestBytes {
			problems.Add("", "size is %d bytes, but the kubelet requires less than %d", n, maxManifestBytes)
		}
	}
	if wave, ok := m.Pod.Annotations[WaveAnnotation]; ok {
		if _, err := parseWave(wave); err != nil {
			problems.Add("metadata.annotations["+WaveAnnotation+"]", "%q must be an integer from 0 to %d", wave, maxWave)
		}
	}
	return problems
}
