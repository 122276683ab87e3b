package render

import (
	"encoding/binary"
	"strings"
	"testing"
	"testing/fstest"
	"unicode/utf16"
)

func encodeUTF16(text string, order binary.AppendByteOrder) (data []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

const noOpJSONPatch = `{target: {name: p}, patch: '[{"op": "test", "path": "/apiVersion", "value": "v1"}]'}`

func TestOverlays_RendersOrdinaryYAML(t *testing.T) {
	mergeIntoScript := func(comment string) string {
		return "-- o/kustomization.yaml --\nresources: [p.yaml]\npatches: [{path: merge.yaml}, " + noOpJSONPatch + "]\n" +
			"-- o/p.yaml --\n" + pod("p", "    command: [\"a\\nb\"]\n") + "-- o/merge.yaml --\n" + pod("p", "    resources:"+comment+"\n      limits:"+comment+"\n        cpu: 1\n")
	}
	for name, test := range map[string]struct{ tree, same string }{
		"a comment after a key":                  {overlayWithPod("    args: # why\n    - a\n"), overlayWithArgs("a")},
		"a component with an empty list":         {one("components: [../c]", "-- c/kustomization.yaml --\nkind: Component\npatches: []\n"), one("")},
		"a comment in a patch for a script":      {mergeIntoScript(" # why"), mergeIntoScript("")},
		"a list whose items are commented out":   {overlayWithPod("    args:\n    # - a\n"), one("")},
		"annotations without a value":            {strings.Replace(one(""), "spec:", "  annotations:\nspec:", 1), one("")},
		"a string without a value stays empty":   {overlayWithPod("    workingDir:\n"), overlayWithPod("    workingDir: ''\n")},
		"an item without a value stays empty":    {overlayWithPod("    args:\n    -\n"), overlayWithArgs("")},
		"a label key that looks like a number":   {one(`labels: [{pairs: {"1": a}}]`), strings.Replace(one(""), "spec:", "  labels: {'1': a}\nspec:", 1)},
		"a JSON patch in the flow style of YAML": {one(`patches: [{target: {kind: Pod}, patch: "[{op: add, path: /spec/hostPID, value: true}]"}]`), overlayWithPod("  hostPID: true\n")},
	} {
		t.Run(name, func(t *testing.T) {
			got, want := mustRender(t, treeOf(test.tree)), mustRender(t, treeOf(test.same))
			if got.Digest() != want.Digest() {
				t.Errorf("got\n%s\nwant\n%s", got[0].Data, want[0].Data)
			}
		})
	}
	t.Run("a file in UTF-16 may have comments, and its ignored documents are reported", func(t *testing.T) {
		tree := treeOf(one(""))
		tree["o/p.yaml"] = &fstest.MapFile{Data: encodeUTF16("\ufeff"+pod("p", "    args: # why\n    - a\n")+"---\n"+pod("q"), binary.LittleEndian)}
		got := mustRender(t, tree)
		if got.Digest() != mustRender(t, treeOf(overlayWithArgs("a"))).Digest() {
			t.Errorf("got %v", got)
		}
		checkWarnings(t, got, "o/p.yaml line 13: kustomize ignores this document")
	})
}

func overlayWithGenerator(entry, more string) string {
	return "-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml]\nconfigMapGenerator:\n- {name: p, " + entry + "}\n" + more +
		"\n-- o/p.yaml --\n" + pod("p", "    volumeMounts: [{name: v, mountPath: /v}]\n  volumes: [{name: v, configMap: {name: p}}]\n")
}

func TestOverlays_MountsKeysThatLookLikeOtherTypes(t *testing.T) {
	for _, key := range []string{"9000", "1.10", "0x1F", "007", "true", "null", "2001-01-01"} {
		t.Run(key, func(t *testing.T) {
			files := mustRender(t, treeOf(overlayWithGenerator("literals: ['"+key+"=a']", "")))[0].Volumes[0].Files
			if len(files) != 1 || files[0].Path != key || string(files[0].Data) != "a" {
				t.Errorf("got %v", files)
			}
		})
	}
}

func TestOverlays_LocatesErrorsOfKustomize(t *testing.T) {
	const base = "-- o/kustomization.yaml --\nresources: [../base]\n-- base/kustomization.yaml --\nresources: [p.yaml]\n-- base/p.yaml --\n"
	for name, test := range map[string]struct{ tree, want string }{
		"an empty component":              {one("components: [../c]", "-- c/kustomization.yaml --\nkind: Component\n"), "c/kustomization.yaml: is empty"},
		"a directive":                     {base + "%YAML 1.1\n---\n" + pod("p"), "base/p.yaml: kustomize: MalformedYAMLError"},
		"a Pod that is defined twice":     {base + pod("p") + "---\n" + pod("p"), "base/p.yaml: kustomize: may not add resource with an already registered id"},
		"an unsupported field in a merge": {one("<<: {generators: [g.yaml]}"), "o/kustomization.yaml line 2: generators: is not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := overlays(t, treeOf(test.tree), "o"); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}
