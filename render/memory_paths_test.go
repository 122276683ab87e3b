package render

import (
	"strings"
	"testing"
	"testing/fstest"
)

var oddNames = []string{
	"kube-apiserver0+strategic.yaml", "with blank.yaml", "größe.yaml", "a,b=c@d~e#f%g[1].yaml", "@a.yaml", "#a.yaml", "%a.yaml", "[a].yaml", "a..b.yaml",
	"a&b (copy).yaml", "it's.yaml", ".as-61.yaml", ".as-61", "x.as-61.yaml", "日本.yaml", "a;b!c$d.yaml",
}

// Whatever a file or folder is called, each field of a kustomization can name it.
func TestFilesOfAnyName(t *testing.T) {
	const k = "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n"
	for _, name := range oddNames {
		t.Run(name, func(t *testing.T) {
			quoted := func(before string) string { return "'" + before + strings.ReplaceAll(name, "'", "''") + "'" }
			patch := func(field string) string {
				return "apiVersion: v1\nkind: Pod\nmetadata: {name: p, namespace: kube-system, annotations: {" + field + ": done}}\n"
			}
			tree := fstest.MapFS{}
			for file, text := range map[string]string{
				"o/kustomization.yaml": k + "resources: [" + quoted("../base/") + "]\ncomponents: [" + quoted("../components/") + "]\npatches: [{path: " + quoted("") + "}]\npatchesStrategicMerge: [" + quoted("s/") + "]\n" +
					"configMapGenerator:\n- name: c\n  options: {annotations: {config.kubernetes.io/local-config: \"true\"}}\n  files: [" + quoted("key=") + "]\n" +
					"replacements:\n- source: {kind: ConfigMap, name: c, fieldPath: data.key}\n  targets: [{select: {kind: Pod}, fieldPaths: [metadata.annotations.copied], options: {create: true}}]\n",
				"o/" + name:                                  patch("patched"),
				"o/s/" + name:                                patch("merged"),
				"base/" + name + "/kustomization.yaml":       k + "resources: [" + quoted("") + "]\n",
				"base/" + name + "/" + name:                  pod("p"),
				"components/" + name + "/kustomization.yaml": "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\ncommonAnnotations: {included: done}\n",
			} {
				tree[file] = &fstest.MapFile{Data: []byte(text)}
			}
			ms, err := overlays(t, tree, "o")
			if err != nil {
				t.Fatal(err)
			}
			for _, field := range []string{"patched", "merged", "included"} {
				if ms[0].Pod.Annotations[field] != "done" {
					t.Errorf("%s is missing: %v", field, ms[0].Pod.Annotations)
				}
			}
			if ms[0].Pod.Annotations["copied"] != patch("patched") || ms[0].origin != "base/"+name+"/"+name {
				t.Errorf("got %v of %q", ms[0].Pod.Annotations, ms[0].origin)
			}
		})
	}
}

func TestErrorsOfKustomizeHaveTheNamesOfTheTree(t *testing.T) {
	_, err := overlays(t, treeOf("-- o/kustomization.yaml --\nresources: [a b.yaml]\npatches: [{path: c d.yaml}]\n-- o/a b.yaml --\n"+pod("p")+"-- o/c d.yaml --\n"+pod("other")), "o")
	if err == nil || strings.Contains(err.Error(), encodedPrefix) {
		t.Errorf("got %v", err)
	}
}

func TestFieldsOfAKustomizationInAnyLetterCase(t *testing.T) {
	ms, err := overlays(t, treeOf("-- o/kustomization.yaml --\nResources: [p.yaml]\n\"nameprefix\": ü-\nNamePrefix: x-\n-- o/p.yaml --\n"+pod("p")), "o")
	if err == nil || !strings.Contains(err.Error(), "line 3: namePrefix: duplicate key") && !strings.Contains(err.Error(), "line 4: namePrefix: duplicate key") {
		t.Errorf("got %v, %v", ms, err)
	}
	ms, err = overlays(t, treeOf("-- o/kustomization.yaml --\nRESOURCES: [p.yaml]\n\"nameprefix\": x-\npatches:\n- {Target: {Kind: Pod}, Patch: '[{\"op\": \"add\", \"path\": \"/spec/hostNetwork\", \"value\": true}]'}\n-- o/p.yaml --\n"+pod("p")), "o")
	if err != nil || ms[0].Name != "x-p" || !ms[0].Pod.Spec.HostNetwork {
		t.Errorf("got %v, %v", ms, err)
	}
	ms, err = overlays(t, treeOf("-- o/kustomization.yaml --\n\ufeff{Resources: [p.yaml], CommonAnnotations: {a: ü}, 'NamePrefix': x-, \"nameSUFFIX\": -y}\n-- o/p.yaml --\n"+pod("p")), "o")
	if err != nil || ms[0].Name != "x-p-y" || ms[0].Pod.Annotations["a"] != "ü" {
		t.Errorf("all on one line: got %v, %v", ms, err)
	}
}

func TestTheReasonAtTheEndOfALongErrorIsKept(t *testing.T) {
	said := new(tailWriter)
	for range 10000 {
		said.Write([]byte("a warning\n")) //nolint:errcheck // it takes everything
	}
	said.Write([]byte("the reason")) //nolint:errcheck // as above
	if !strings.HasSuffix(string(said.buf), "the reason") || len(said.buf) > 16<<10 {
		t.Errorf("kept %d bytes", len(said.buf))
	}
}
