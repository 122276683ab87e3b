package render

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/provider"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// asFromChild gives what the process of its own would: its answer is text.
func asFromChild(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	objects, err := runKustomize(memory, dir)
	if err != nil {
		return nil, err
	}
	text, err := encodeObjects(objects)
	if err != nil {
		return nil, err
	}
	return resmap.NewFactory(provider.NewDefaultDepProvider().GetResourceFactory()).NewResMapFromBytes(text)
}

// drawText draws a scalar of an annotation, in one of the forms that YAML has for a text.
func drawText(r *rand.Rand) string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	if r.IntN(3) == 0 {
		return pick(`"0644"`, `'1e3'`, `"yes"`, `'no'`, `"null"`, `'~'`, "2001-01-01", "2001-12-14t21:59:43.10-05:00", `"2001-01-01"`, "12:30", `""`, `" a "`, `"a\tb"`, `"\ta"`, "'ü 😀'", `"\u2028\u0085\ufeff"`, `"a\r\nb"`, "*t",
			"a\n      b\n\n      c", "'a\n\n      b'", `"a\n      \`+"\n      b\"", "!!str 12", strings.Repeat("word ", 60)+"end")
	}
	text := pick("|", ">") + pick("", "", "2") + pick("", "-", "+") + "\n      first" + pick("", " ", "\t")
	for range r.IntN(6) {
		text += "\n" + pick("", "      ", "        ", "      \t", "       ") + pick("", "a b", "c: d", "# e", "- f", "exec \\", "g  ", strings.Repeat("long ", 30), "ü", "'", `"`)
		if last := text[strings.LastIndexByte(text, '\n')+1:]; !strings.HasPrefix(last, "      ") {
			text = text[:len(text)-len(last)] // content has to be indented
		}
	}
	return text
}

// drawNumber draws one of these, or a whole number in one of the forms that YAML has for it.
func drawNumber(r *rand.Rand, more ...string) string {
	of := append(more, "0644", "0o644", "0x1F", "0b11", "1_000", "+7", "08")
	return of[r.IntN(len(of))]
}

// What people write is what the kubelet gets, whatever form it has.
func TestWhatIsWrittenIsWhatIsRendered(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 1))
		var b strings.Builder
		b.WriteString("apiVersion: v1\nkind: Pod\nmetadata:\n  name: p\n  namespace: kube-system\n  annotations:\n    anchored: &t |\n      a\n        b\n")
		for i := range 8 {
			fmt.Fprintf(&b, "    t%d: %s\n", i, drawText(r))
		}
		b.WriteString("spec:\n  terminationGracePeriodSeconds: " + drawNumber(r, "null", "1e3", "9007199254740992") + "\n  containers:\n  - name: c\n    image: i:1\n    resources: {limits: {memory: " + drawNumber(r, "1.10", ".5", "1e20", "123456789.123456789", "18446744073709551616") + "}}\n    env:\n    - &e {name: A, value: \"1\"}\n    - {<<: *e, name: B}\n    - {<<: [{name: C}, *e]}\n")
		text, k := b.String(), "resources: [p.yaml]\n"
		if r.IntN(2) == 0 {
			k += "patches: [{target: {kind: Pod}, patch: '[{\"op\": \"test\", \"path\": \"/kind\", \"value\": \"Pod\"}]'}]\n"
		}
		if r.IntN(4) == 0 {
			text = strings.ReplaceAll(text, "\n", "\r\n")
		}
		if r.IntN(4) == 0 {
			text = "\ufeff" + text
		}
		want, err := Parse("p.yaml", []byte(text))
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, text)
		}
		tree := fstest.MapFS{"o/kustomization.yaml": {Data: []byte(k)}, "o/p.yaml": {Data: []byte(text)}}
		got, err := renderer{limits: defaultLimits, run: asFromChild}.renderOverlays(context.Background(), tree, []string{"o"}, "cp-1")
		if err != nil {
			t.Errorf("seed %d: %v\n%s", seed, err, text)
		} else if got[0].Digest != want.Digest {
			t.Errorf("seed %d: %s\nis rendered as\n%s\nand was\n%s", seed, text, got[0].Content(), want.Content())
		}
		if t.Failed() {
			return
		}
	}
}

func TestATextOfAPatchIsWhatIsRendered(t *testing.T) {
	const value = ">\n        exec echo one \\\n          two"
	merge := "apiVersion: v1\nkind: Pod\nmetadata:\n    name: p\n    namespace: kube-system\nspec:\n    containers:\n    - name: c\n      command:\n      - " + value + "\n"
	json := "- op: add\n  path: /spec/containers/0/command\n  value:\n      - " + value + "\n"
	inline := func(s string) string {
		return "|\n    " + strings.ReplaceAll(strings.TrimSpace(s), "\n", "\n    ") + "\n"
	}
	for name, k := range map[string]string{
		"a merge patch in a file": "patches: [{path: x.yaml}]\n-- o/x.yaml --\n" + merge,
		"a JSON patch in a file":  "patches: [{path: x.yaml, target: {kind: Pod}}]\n-- o/x.yaml --\n" + json,
		"a merge patch":           "patches:\n- patch: " + inline(merge),
		"a JSON patch":            "patches:\n- target: {kind: Pod}\n  patch: " + inline(json),
		"an old merge patch":      "patchesStrategicMerge:\n- " + inline(merge),
	} {
		ms, err := overlays(t, treeOf(one(k)), "o")
		if err != nil || !slices.Equal(ms[0].Pod.Spec.Containers[0].Command, []string{"exec echo one \\\n  two\n"}) {
			t.Errorf("%s: got %v, %v", name, ms, err)
		}
	}
}

func TestATextThatBeginsWithATab(t *testing.T) {
	tree := treeOf("-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + pod("p", "    args: [\"\\ta\\nb\"]\n"))
	ms, err := renderer{limits: defaultLimits, run: asFromChild}.renderOverlays(context.Background(), tree, []string{"o"}, "cp-1")
	if err != nil || !slices.Equal(ms[0].Pod.Spec.Containers[0].Args, []string{"\ta\nb"}) {
		t.Fatalf("got %v, %v", ms, err)
	}
	survives(t, ms[0])
}

// Some programs read a plain word as a number or as true, and the value of an annotation can be no such thing.
func TestAnAnnotationIsTheTextThatIsWritten(t *testing.T) {
	words := map[string]string{"~": "", "null": "", "": "", "!!binary aGVsbG8=": "hello", "!!str 0755": "0755", "!!timestamp 2001-01-01": "2001-01-01"}
	for _, word := range []string{"yes", "no", "On", "off", "y", "N", "true", "False", "0755", "0o755", "0x1F", "1_000", "1:20", "1e3", "1.10", ".5", ".inf", ".nan", "18446744073709551616", "2001-01-01", "2001-12-14t21:59:43Z"} {
		words[word] = word
	}
	annotations, want := "", map[string]string{}
	for word, text := range words {
		key := fmt.Sprint("k", len(want))
		annotations += "    " + key + ": " + word + "\n"
		want[key] = text
	}
	file := strings.Replace(pod("p"), "metadata:\n", "metadata:\n  annotations:\n"+annotations, 1)
	const patched = `patches: [{target: {kind: Pod}, patch: '[{"op": "test", "path": "/kind", "value": "Pod"}]'}]`
	for name, tree := range map[string]string{
		"as it is":         "-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + file,
		"with a patch":     "-- o/kustomization.yaml --\nresources: [p.yaml]\n" + patched + "\n-- o/p.yaml --\n" + file,
		"in a JSON patch":  one("patches: [{path: x.yaml, target: {kind: Pod}}]\n-- o/x.yaml --\n- op: add\n  path: /metadata/annotations\n  value:\n" + withoutNull(annotations)),
		"in a merge patch": one("patches: [{path: x.yaml}]\n-- o/x.yaml --\napiVersion: v1\nkind: Pod\nmetadata:\n  name: p\n  namespace: kube-system\n  annotations:\n" + withoutNull(annotations)),
	} {
		ms, err := renderer{limits: defaultLimits, run: asFromChild}.renderOverlays(context.Background(), treeOf(tree), []string{"o"}, "cp-1")
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for key, text := range want {
			if got := ms[0].Pod.Annotations[key]; got != text {
				t.Errorf("%s: got %q, want %q", name, got, text)
			}
		}
	}
}

// withoutNull takes out what removes an annotation in a patch.
func withoutNull(annotations string) string {
	var kept strings.Builder
	for line := range strings.Lines(annotations) {
		if !strings.HasSuffix(line, ": \n") && !strings.HasSuffix(line, ": ~\n") && !strings.HasSuffix(line, ": null\n") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// kustomize reads a JSON patch by YAML 1.1, and nothing else.
func TestYesInAJSONPatchIsTrueBesideATextOfSeveralLines(t *testing.T) {
	ms, err := overlays(t, treeOf(one("patches: [{path: x.yaml, target: {kind: Pod}}]\n-- o/x.yaml --\n- {op: add, path: /spec/hostPID, value: yes}\n- op: add\n  path: /spec/containers/0/args\n  value:\n  - |\n    a\n    b\n")), "o")
	if err != nil || !ms[0].Pod.Spec.HostPID || !slices.Equal(ms[0].Pod.Spec.Containers[0].Args, []string{"a\nb\n"}) {
		t.Errorf("got %v, %v", ms, err)
	}
}

// YAML's own rule, by which kustomize goes. The kubelet's reader takes what comes last.
func TestWhatAMappingSaysWinsOverWhatIsMergedIntoIt(t *testing.T) {
	file := pod("p", "    env:\n    - &e {name: A, value: \"1\"}\n    - {name: B, <<: *e}\n    - name: C\n      <<: *e\n      value: |\n        2\n")
	ms, err := overlays(t, treeOf("-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n"+file), "o")
	if want := []corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "B", Value: "1"}, {Name: "C", Value: "2\n"}}; err != nil || !slices.Equal(ms[0].Pod.Spec.Containers[0].Env, want) {
		t.Errorf("got %v, %v", ms, err)
	}
}

func TestANumberThatIsAnAnnotationAsWell(t *testing.T) {
	file := strings.Replace(pod("p", "    args:\n    - |\n      a\n  terminationGracePeriodSeconds: *n\n"), "metadata:\n", "metadata:\n  annotations: {seconds: &n 30}\n", 1)
	ms, err := overlays(t, treeOf("-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n"+file), "o")
	if err != nil || *ms[0].Pod.Spec.TerminationGracePeriodSeconds != 30 || ms[0].Pod.Annotations["seconds"] != "30" {
		t.Errorf("got %v, %v", ms, err)
	}
}

// A file may be a Pod and the data of a ConfigMap: only the first is written anew.
func TestAFileThatIsDataAsWellIsCopiedAsItIs(t *testing.T) {
	file := pod("p", "    args:\n    - >\n      a\n        b\n")
	ms, err := overlays(t, treeOf("-- o/kustomization.yaml --\nresources: [p.yaml]\nconfigMapGenerator: [{name: c, files: [p.yaml], options: {annotations: {config.kubernetes.io/local-config: 'true'}}}]\n"+
		"replacements:\n- source: {kind: ConfigMap, name: c, fieldPath: 'data.[p.yaml]'}\n  targets: [{select: {kind: Pod}, fieldPaths: [metadata.annotations.copied], options: {create: true}}]\n-- o/p.yaml --\n"+file), "o")
	if err != nil || ms[0].Pod.Annotations["copied"] != file || !slices.Equal(ms[0].Pod.Spec.Containers[0].Args, []string{"a\n  b\n"}) {
		t.Errorf("got %v, %v", ms, err)
	}
}

func TestWhatKustomizeWouldChangeIsRefused(t *testing.T) {
	const test = `{target: {kind: Pod}, patch: '[{"op": "test", "path": "/kind", "value": "Pod"}]'}`
	const twice = "patches: [" + test + ", " + test + "]"
	for name, c := range map[string]struct{ tree, want string }{
		"yes for true":           {"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + pod("p", "  hostNetwork: yes\n"), "o/p.yaml line 10: Pod kube-system/p: spec.hostNetwork: must be true or false, got a string (yes, no, on, off, y and n may be read as strings"},
		"a number as a name":     {"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + strings.Replace(pod("p"), "metadata:\n", "metadata:\n  annotations: {\"1\": a}\n", 1), "o/p.yaml line 4: metadata.annotations[1]: kustomize does not support annotation keys that are numbers"},
		"a next-line character":  {one("commonAnnotations: {a: \"b\\Nc\"}"), "o/kustomization.yaml line 2: commonAnnotations.a: contains a control character"},
		"a tab, and two patches": {"-- o/kustomization.yaml --\nresources: [p.yaml]\n" + twice + "\n-- o/p.yaml --\n" + pod("p", "    args: [\"\\ta\\nb\"]\n"), "o/p.yaml line 10: spec.containers[0].args[0]: kustomize: yaml:"},
	} {
		_, err := overlays(t, treeOf(c.tree), "o")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}
