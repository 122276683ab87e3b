package review

import (
	"bytes"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/render"
)

func newFiles(fleet string, files map[string]string) fs.FS {
	tree := fstest.MapFS{"perch.yaml": {Data: []byte("apiVersion: perch/v1alpha1\nkind: Fleet\n" + fleet + "\n")}}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

func newMarkerPatch(target string) string {
	return "- {target: {" + target + "}, patch: '[{op: add, path: /spec/hostname, value: marker}]'}\n"
}

// Each case also asks kustomize whether the patch has an effect.
func TestEngine_WarnsAboutUnmatchedTargets(t *testing.T) {
	const (
		pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: default, labels: {tier: a}, annotations: {note: a}}\n" +
			"spec: {containers: [{name: c, image: i}]}\n"
		tooEarly  = "only after this patch has run"
		transform = "transformers:\n- |\n  apiVersion: builtin\n  kind: LabelTransformer\n  metadata: {name: a}\n  labels: {added: a}\n" +
			"  fieldSpecs: [{path: metadata/labels, create: true}]\n"
	)
	patches := func(target string) string { return "patches:\n" + newMarkerPatch(target) }
	edit := func(operation string) string {
		return "patches: [{target: {name: web}, patch: '[" + operation + "]'}]\n"
	}
	merge := func(fields string) string {
		return "patches: [{patch: '{apiVersion: v1, kind: Pod, " + fields + "}'}]\n"
	}
	for _, c := range []struct{ base, component, overlay, want string }{
		{overlay: patches("kind: Pod, version: v1, namespace: default, name: 'w.*', labelSelector: tier=a, annotationSelector: note")},
		{overlay: patches("kind: Deployment, name: web"), want: `no object has the kind "Deployment"`},
		{overlay: patches("kind: ConfigMap"), want: `no object has the kind "ConfigMap"`},
		{overlay: patches("group: core, kind: Pod"), want: `no object is in the group "core"`},
		{overlay: patches("version: v2"), want: `no object has the version "v2"`},
		{overlay: patches("name: we"), want: `no Pod is named "we"`},
		{overlay: patches("namespace: kube-system"), want: `no such Pod is in the namespace "kube-system"`},
		{overlay: patches("labelSelector: tier=b"), want: `no such Pod has the labels "tier=b"`},
		{overlay: patches("name: web, annotationSelector: other"), want: `no such Pod has the annotations "other"`},
		{overlay: "patchesJson6902:\n" + newMarkerPatch("kind: Pod, name: we"), want: "patchesJson6902[0]: no Pod is named"},
		{overlay: "namespace: b\npatchesJson6902:\n" + newMarkerPatch("namespace: b, name: web")},
		{overlay: "namespace: b\n" + patches("namespace: b"), want: tooEarly},
		{overlay: "labels: [{pairs: {added: a}}]\n" + patches("labelSelector: added"), want: tooEarly},
		{base: patches("name: db"), want: tooEarly},
		{component: patches("name: db")},
		{base: "namespace: b\n", overlay: patches("namespace: b")},
		{base: "namespace: b\n", overlay: patches("namespace: default, name: web")},
		{base: "namePrefix: a-\n", overlay: patches("name: a-web")},
		{base: "namePrefix: a-\n", overlay: patches("name: web")},
		{base: "namePrefix: a-\n", overlay: patches("name: b-web"), want: "no Pod is named"},
		{component: "labels: [{pairs: {added: a}}]\n", overlay: patches("labelSelector: added")},
		{base: merge("metadata: {name: web, labels: {added: a}}"), overlay: patches("labelSelector: added")},
		{base: merge("metadata: {name: web, labels: {tier: null}}"), overlay: patches("labelSelector: tier=a"), want: "has the labels"},
		{component: merge("metadata: {name: web}, $patch: delete"), overlay: patches("name: web"), want: "no Pod is named"},
		{base: edit("{op: add, path: /metadata/labels/a~1b, value: c}"), overlay: patches("labelSelector: a/b=c")},
		{base: edit("{op: replace, path: /metadata/name, value: other}"), overlay: patches("name: other")},
		{base: edit("{op: replace, path: /metadata/labels, value: {added: a}}"), overlay: patches("labelSelector: added")},
		{base: transform, overlay: patches("labelSelector: added")},
		{base: transform, overlay: patches("labelSelector: other"), want: "has the labels"},
	} {
		t.Run(c.base+c.component+c.overlay, func(t *testing.T) {
			report := reviewFiles(t, Options{}, nil, newFiles(oneNode, map[string]string{
				"base/kustomization.yaml":      "resources: [web.yaml]\n" + c.base,
				"base/web.yaml":                "\ufeff---\r\n" + strings.ReplaceAll(pod, "\n", "\r\n"),
				"component/kustomization.yaml": "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\nresources: []\n" + c.component,
				"a/kustomization.yaml":         "resources: [../base, db.yaml]\ncomponents: [../component]\n" + c.overlay,
				"a/db.yaml":                    strings.NewReplacer("web", "db", "tier: a", "tier: db").Replace(pod),
			}))
			expectFinding(t, report.Errors, "")
			expectFinding(t, report.Warnings, c.want)
			hasMarker := func(m render.Manifest) bool { return bytes.Contains(m.Data, []byte("marker")) }
			if hasEffect := slices.ContainsFunc(report.Results[0].Manifests, hasMarker); hasEffect != (c.want == "") {
				t.Errorf("kustomize disagrees with this case: the patch has an effect: %t", hasEffect)
			}
		})
	}
}

func TestEngine_AcceptsTargetsOfSomeNodes(t *testing.T) {
	const fleet = "overlays: [{path: a, nodeNames: [a]}, {path: b, nodeNames: [b]}]\nnodes: [{name: a}, {name: b}]"
	report := reviewFiles(t, Options{}, nil, newFiles(fleet, map[string]string{
		"component/kustomization.yaml": "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\npatches:\n" + newMarkerPatch("name: b") +
			"- {target: {kind: ConfigMap, name: settings}, patch: '[{op: add, path: /data/b, value: c}]'}\n",
		"a/kustomization.yaml": "resources: [pod.yaml]\ncomponents: [../component]\nconfigMapGenerator: [{name: settings, literals: [a=b]}]\n",
		"a/pod.yaml":           newPod("a", "1"),
		"b/kustomization.yaml": "resources: [pod.yaml]\ncomponents: [../component]\n",
		"b/pod.yaml":           newPod("b", "1"),
	}))
	expectFinding(t, slices.Concat(report.Errors, report.Warnings), "")
}

func TestEngine_KnowsAdviceThatHasMoved(t *testing.T) {
	tree := func(patches string) fs.FS {
		return newFiles(oneNode, map[string]string{"a/kustomization.yaml": "resources: [pod.yaml]\npatches:\n" + patches, "a/pod.yaml": newPod("web", "1")})
	}
	good, bad := newMarkerPatch("name: web"), newMarkerPatch("name: we")
	expectFinding(t, reviewFiles(t, Options{OnlyNewAdvice: true}, tree(bad), tree(good+bad)).Warnings, "")
	if warnings := reviewFiles(t, Options{MarkKnownAdvice: true}, tree(bad), tree(good+bad)).Warnings; len(warnings) != 1 || !warnings[0].IsKnown {
		t.Errorf("warnings = %+v, want a known one", warnings)
	}
	t.Run("a second mistake of the same kind is new", func(t *testing.T) {
		warnings := reviewFiles(t, Options{OnlyNewAdvice: true}, tree(good+bad), tree(bad+bad)).Warnings
		if len(warnings) != 1 || warnings[0].Field != "patches[0]" {
			t.Errorf("warnings = %+v, want one about patches[0]", warnings)
		}
	})
	t.Run("a message may name a line", func(t *testing.T) {
		var set findingSet
		set.add(Finding{Message: "a component appends it (a.yaml line 9)"})
		set.markKnown([]Finding{{Message: "a component appends it (a.yaml line 7)"}})
		if !set.list()[0].IsKnown {
			t.Error("the warning is new")
		}
	})
}
