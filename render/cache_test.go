package render

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestContentCache_KeepsSimilarOverlaysApart(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p, namespace: kube-system}\nspec: {%s containers: [{name: c, image: i, args: [%s]}]}\n"
	const mount = "volumes: [{name: v, configMap: {name: m}}],"
	const generator = "resources: [f.yaml]\nconfigMapGenerator: [{name: m, namespace: kube-system, literals: [a=%s], options: {disableNameSuffixHash: true}}]"
	plain := fmt.Sprintf(pod, "", "a")
	cases := []struct{ kustomization, file string }{
		{"resources: [f.yaml]", plain},
		{"resources: [f.yaml]", fmt.Sprintf(pod, "", `"1"`)},
		{"resources: [f.yaml]", fmt.Sprintf(pod, "", "1")},
		{"resources: [f.yaml]", fmt.Sprintf(pod, "nodeName: cp-1,", "a")},
		{"resources: [f.yaml]", plain + "kind: Pod\n"},
		{"resources: [f.yaml]", strings.ReplaceAll(plain+"---\n"+plain, "\n", "\r")},
		{"resources: [f.yaml]\ntransformers: [f.yaml]", plain},
		{fmt.Sprintf(generator, "x"), fmt.Sprintf(pod, mount, "a")},
		{fmt.Sprintf(generator, "y"), fmt.Sprintf(pod, mount, "a")},
		{fmt.Sprintf(generator, "x"), fmt.Sprintf(pod, "nodeName: cp-1, "+mount, "a")},
	}
	var archive strings.Builder
	var dirs []string
	for i, c := range cases {
		for _, dir := range []string{fmt.Sprint("first", i), fmt.Sprint("second", i)} {
			fmt.Fprintf(&archive, "-- %s/kustomization.yaml --\n%s\n-- %[1]s/f.yaml --\n%[3]s\n", dir, c.kustomization, c.file)
			dirs = append(dirs, dir)
		}
	}
	tree := treeOf(archive.String())
	batch := NewBatch(tree)
	for _, node := range []string{"cp-1", "cp-2", strings.Repeat("n", 253)} {
		for _, dir := range dirs {
			want, wantErr := Overlays(t.Context(), tree, []string{dir}, node)
			got, err := batch.Overlays(t.Context(), []string{dir}, node)
			if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
				t.Errorf("%s on %s:\n%v, %v\nwant\n%v, %v", dir, node, got, err, want, wantErr)
			}
		}
	}
}

func TestContentCache_DecodesAPodOnce(t *testing.T) {
	batch := NewBatch(treeOf(one("", "-- other/kustomization.yaml --\nresources: [../o]")))
	first, err := batch.Overlays(t.Context(), []string{"o"}, "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	second, err := batch.Overlays(t.Context(), []string{"other"}, "cp-2")
	if err != nil || first[0].Pod != second[0].Pod {
		t.Errorf("the overlays do not share their Pod, or %v", err)
	}
}

func TestMemo_ForgetsAboveItsLimit(t *testing.T) {
	var m memo[int]
	for i := range 3 {
		if _, err := m.get(fmt.Sprint(i), make([]byte, maxMemoBytes/2), func() (int, error) { return i, nil }); err != nil {
			t.Fatal(err)
		}
	}
	if len(m.values) != 1 {
		t.Errorf("the memo holds %d values", len(m.values))
	}
}
