package render

import (
	"strings"
	"testing"
)

// encoding/json converts the numeric keys that kustomize passes to it for a JSON patch to text, which must not rename a key.
func TestOverlays_KeepsOrRefusesAKeyThatIsNoStringBesideAJSONPatch(t *testing.T) {
	for _, key := range []string{"9000", "1.5", "1.10", "0x1F", "007", "1e3", "1_000", "true", "True", "null", "2001-01-01"} {
		for _, tt := range []struct{ name, tree, wantLocation string }{
			{
				name:         "a file",
				tree:         overlayWithGenerator("literals: ['"+key+"=a']", "patches: ["+noOpJSONPatch+"]"),
				wantLocation: "o/kustomization.yaml line 4: configMapGenerator[0].literals[0]",
			},
			{
				name: "a label",
				tree: "-- o/kustomization.yaml --\nresources: [../base]\npatches: [" + noOpJSONPatch + "]\n" +
					"-- base/kustomization.yaml --\nresources: [p.yaml]\nlabels: [{pairs: {'" + key + "': a}}]\n-- base/p.yaml --\n" + pod("p"),
				wantLocation: "base/kustomization.yaml line 2: labels[0].pairs",
			},
		} {
			t.Run(tt.name+" named "+key, func(t *testing.T) {
				manifests, err := overlays(t, treeOf(tt.tree), "o")
				if err != nil {
					want := tt.wantLocation + `: kustomize cannot apply a JSON patch to an object with the key "` + key + `"`
					if !strings.Contains(err.Error(), want) || key == "9000" {
						t.Errorf("got %v, want %s", err, want)
					}
					return
				}
				m := manifests[0]
				if isFile := len(m.Volumes) > 0 && m.Volumes[0].Files[0].Path == key; !isFile && m.Pod.Labels[key] != "a" {
					t.Errorf("the key has changed: got the volumes %v and the labels %v", m.Volumes, m.Pod.Labels)
				}
			})
		}
	}
}

func TestOverlays_AcceptsKeysThatOnlyLookRenamed(t *testing.T) {
	const patch = "patches: [{target: {kind: Pod}, patch: '{apiVersion: v1, kind: Pod, metadata: {name: p, labels: {\"1\": a}}}'}]"
	tree := overlayWithGenerator("literals: ['01=a']", "- {name: other, literals: ['1=a']}\n"+patch)
	if files := mustRender(t, treeOf(tree))[0].Volumes[0].Files; files[0].Path != "01" {
		t.Errorf("got the files %v, want 01", files)
	}
}
