package render

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/resource"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

// originAnnotation is where kustomize says which file an object came from, since the walker
// asked it to. It is taken off again.
const originAnnotation = "config.kubernetes.io/origin"

// maxFileName leaves room, in the 255 bytes of a file name, for what a temporary name adds.
const maxFileName = 220

// pods makes manifests of what kustomize rendered, and records what is wrong with them.
func (w *walker) pods(objects resmap.ResMap, nodeName string) (Manifests, error) {
	if objects.Size() == 0 {
		w.problem("", 0, "", "renders nothing: that is never taken for an instruction to remove every Pod")
	}
	if objects.Size() > w.src.limits.pods {
		w.problem("", 0, "", "renders %d objects, more than %d", objects.Size(), w.src.limits.pods)
		return nil, nil
	}
	if len(w.deferred) > 0 && slices.ContainsFunc(objects.Resources(), hasSopsField) {
		w.problems = append(w.problems, w.deferred...)
		return nil, nil
	}
	configs, others := w.configs(objects.Resources())
	configs.checkSecrets()
	if len(others) == 0 && objects.Size() > 0 {
		w.problem("", 0, "", "renders no Pod, only ConfigMaps or Secrets: that is never taken for an instruction to remove every Pod")
	}
	var ms Manifests
	size := 0
	for _, object := range others {
		doc, err := generic(object)
		if err != nil {
			return nil, err
		}
		origin := w.origin(object, doc)
		m, ok := w.pod(doc, origin, nodeName, configs)
		if size += len(m.Data) + m.inVolumes(); size > w.src.limits.rendered {
			w.problem("", 0, "", "renders more than %d bytes", w.src.limits.rendered)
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

// generic gives an object as JSON would: what the digest is over.
func generic(object *resource.Resource) (map[string]any, error) {
	text, err := object.MarshalJSON()
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", object.CurId(), err)
	}
	var doc map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, &doc); err != nil {
		return nil, fmt.Errorf("decode %s: %w", object.CurId(), err)
	}
	return doc, nil
}

// origin returns the file that an object came from, empty where kustomize does not know, and takes
// its annotation off the document.
func (w *walker) origin(object *resource.Resource, doc map[string]any) string {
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
	return path.Join(w.overlay, inTree(cmp.Or(o.Path, o.ConfiguredIn)))
}

// pod checks one object and makes its manifest.
func (w *walker) pod(doc map[string]any, origin, nodeName string, configs *configs) (Manifest, bool) {
	apiVersion, kind := fmt.Sprint(doc["apiVersion"]), fmt.Sprint(doc["kind"])
	metadata, _ := doc["metadata"].(map[string]any)
	name := fmt.Sprint(metadata["name"])
	if apiVersion != "v1" || kind != "Pod" {
		at := w.locate(nil, name, "kind", origin)
		for _, configKind := range configKinds {
			if strings.EqualFold(kind, configKind) {
				w.problem(at.file, at.line, "", "%s %q (%s): a %s must have apiVersion: v1 and kind: %[4]s", kind, name, apiVersion, configKind)
				return Manifest{}, false
			}
		}
		w.problem(at.file, at.line, "", "%s %q (%s): only Pods can be rendered, since the kubelet runs nothing else from files", kind, name, apiVersion)
		return Manifest{}, false
	}
	pod := name
	if ns, ok := metadata["namespace"]; ok {
		pod = fmt.Sprint(ns) + "/" + name
	}
	configs.podWarnings = nil
	m, found, err := configs.manifest(doc, nodeName)
	if err != nil {
		for _, p := range problemsIn(err) {
			at := w.locate(found, name, p.Field, origin)
			if by, why := w.added(found, name, p.Field, at.file); why != "" {
				at, p.Message = by, p.Message+why
			}
			w.problems = append(w.problems, Problem{Overlay: w.overlay, File: at.file, Line: at.line, Pod: pod, Field: p.Field, Message: p.Message})
		}
		return Manifest{}, false
	}
	for _, p := range configs.podWarnings {
		at := w.locate(m.Source, name, p.Field, origin)
		w.warnAt(at, "Pod %s: %s", pod, p.Message)
	}
	m.Overlay, m.origin = w.overlay, origin
	return m, true
}

// manifest checks a Pod, and makes its manifest, with ConfigMaps and Secrets in their places. The error is about the text that comes with it.
func (c *configs) manifest(doc map[string]any, nodeName string) (m Manifest, text []byte, err error) {
	text = marshal(doc)
	if err := c.walker.checkNoPlaceholder(text); err != nil {
		return m, text, err
	}
	var volumes []configmap.Folder
	var source []byte
	if bytes.Contains(text, []byte("configMap")) || bytes.Contains(text, []byte("secret")) {
		source = text
		if doc, volumes, err = c.apply(doc, text, nodeName); err != nil {
			return m, text, err
		}
		if text = marshal(doc); bytes.Equal(source, text) { // it only has these words in it
			source = nil
		}
	}
	if _, err := podcheck.Check(text, nodeName); err != nil {
		return m, text, err
	}
	if m, err = fromDocument(doc); err != nil {
		return m, text, err
	}
	m.File, m.Data, m.Volumes, m.Source = FileName(m.Namespace, m.Name), marshal(m.doc), volumes, source
	return m, text, limitsOf(m).Err()
}

// limitsOf are perch's own conditions on a Pod.
func limitsOf(m Manifest) (ps strictyaml.Problems) {
	if len(m.File) > maxFileName {
		ps.Add("metadata.name", "the file name %s is longer than %d bytes", m.File, maxFileName)
	}
	if n := len(m.Bytes(math.MaxInt32)); n >= maxManifestBytes {
		ps.Add("", "%d bytes are too many: the kubelet reads less than %d", n, maxManifestBytes)
	}
	if wave, ok := m.Pod.Annotations[WaveAnnotation]; ok {
		if _, err := parseWave(wave); err != nil {
			ps.Add("metadata.annotations["+WaveAnnotation+"]", "%q must be a whole number from 0 to %d", wave, maxWave)
		}
	}
	return ps
}
