package render

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// elsewhere records what tries to leave the process over HTTP, and lets nothing out.
type elsewhere struct{ asked []string }

func (e *elsewhere) RoundTrip(r *http.Request) (*http.Response, error) {
	e.asked = append(e.asked, r.URL.String())
	return nil, errors.New("nothing leaves a test")
}

const secret = "only-in-the-environment"

// A tree is refused with problems, or it renders; the same each time, soon, and from nothing but its own plain files.
func FuzzOverlays(f *testing.F) {
	seedTrees(f)
	git := filepath.Join(f.TempDir(), "git")
	if err := os.WriteFile(git, []byte("#!/bin/sh\necho \"$@\" >> "+git+".ran\nexit 1\n"), 0o755); err != nil {
		f.Fatal(err)
	}
	f.Setenv("PATH", filepath.Dir(git)+":"+os.Getenv("PATH"))
	f.Setenv("PERCH_SECRET", secret)
	outside, transport := &elsewhere{}, http.DefaultTransport
	http.DefaultTransport = outside
	f.Cleanup(func() { http.DefaultTransport = transport })
	f.Fuzz(func(t *testing.T, text []byte) {
		if len(text) > 32<<10 {
			return
		}
		tree := fuzzedTree(text)
		ms, problems := renderOnce(t, tree)
		again, problemsAgain := renderOnce(t, tree)
		if problems != problemsAgain {
			t.Errorf("it is refused with\n%s\nand then with\n%s", problems, problemsAgain)
		}
		if len(ms) != len(again) || (len(ms) == 0) != (problems != "") {
			t.Fatalf("%d manifests, then %d; refused: %s", len(ms), len(again), problems)
		}
		for i := range ms {
			rendered(t, ms[i], again[i])
		}
		if ran, err := os.ReadFile(git + ".ran"); err == nil || len(outside.asked) > 0 {
			t.Errorf("it reached out: %q, git %q", outside.asked, ran)
		}
	})
}

// fuzzedTree makes a tree of txtar text; a name that ends in @ is a symbolic link. It reads the text itself, since the txtar
// package panics on a marker without a name.
func fuzzedTree(text []byte) fstest.MapFS {
	tree := fstest.MapFS{}
	var file *fstest.MapFile
	for line := range bytes.Lines(text) {
		name, ends := bytes.CutSuffix(bytes.TrimSpace(line), []byte(" --"))
		name, begins := bytes.CutPrefix(name, []byte("-- "))
		switch link, linked := bytes.CutSuffix(name, []byte("@")); {
		case begins && ends && linked:
			file = &fstest.MapFile{Mode: fs.ModeSymlink | 0o777}
			tree[string(link)] = file
		case begins && ends:
			file = &fstest.MapFile{Mode: 0o644}
			tree[string(name)] = file
		case file != nil && file.Mode&fs.ModeSymlink != 0:
			file.Data = append(file.Data, bytes.TrimSpace(line)...)
		case file != nil:
			file.Data = append(file.Data, line...)
		}
	}
	return tree
}

// renderOnce renders the overlay o through a witness of what is opened.
func renderOnce(t *testing.T, tree fstest.MapFS) (Manifests, string) {
	t.Helper()
	witness := &listing{plainFS{FS: tree}}
	r := renderer{limits: defaultLimits, run: runKustomize}
	r.limits.timeout = 20 * time.Second // far above what 32 KiB can need
	ms, err := r.renderOverlays(context.Background(), witness, []string{"o"}, "cp-1")
	for name, n := range witness.opens {
		if file := tree[name]; !fs.ValidPath(name) || n > 1 || file == nil || !file.Mode.IsRegular() {
			t.Errorf("%q was opened %d times", name, n)
		}
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			if file := tree[dir]; file != nil && !file.Mode.IsDir() {
				t.Errorf("%q was opened through %q", name, dir)
			}
		}
	}
	if err == nil {
		return ms, ""
	}
	if !errors.As(err, new(Problems)) || ms != nil {
		t.Fatalf("refused, but not for what the repository says, or with %d manifests: %v", len(ms), err)
	}
	return nil, err.Error()
}

// rendered holds a manifest to what is promised of it.
func rendered(t *testing.T, m, again Manifest) {
	t.Helper()
	if !bytes.Equal(m.Bytes(3), again.Bytes(3)) || m.File != again.File || m.Digest != again.Digest {
		t.Errorf("%s is rendered as\n%s\nand then as\n%s", m, m.Bytes(3), again.Bytes(3))
	}
	if m.File != FileName(m.Namespace, m.Name) || filepath.Base(m.File) != m.File || strings.HasPrefix(m.File, ".") {
		t.Errorf("%s is to be the file %q", m, m.File)
	}
	if bytes.Contains(m.Data, []byte(secret)) {
		t.Errorf("%s has what only the environment has", m)
	}
	survives(t, m)
}

// survives holds what is read back from the disk to what was written.
func survives(t *testing.T, m Manifest) {
	t.Helper()
	back, err := Parse(m.File, m.Bytes(3))
	if err != nil {
		t.Fatalf("%s cannot be read back: %v\n%s", m, err, m.Bytes(3))
	}
	if back.Digest != m.Digest || !bytes.Equal(back.Content(), m.Content()) || back.Stamp != (Stamp{Digest: m.Digest, Attempt: 3}) || back.String() != m.String() || back.Wave() != m.Wave() {
		t.Errorf("%s, %s comes back as %s, %+v, of\n%s\nand was\n%s", m, m.Digest, back, back.Stamp, back.Content(), m.Content())
	}
	if !reflect.DeepEqual(back.Pod, m.Pod) {
		t.Errorf("%s comes back as another Pod: %+v\nwas %+v", m, back.Pod, m.Pod)
	}
	if !bytes.Equal(back.Bytes(3), m.Bytes(3)) {
		t.Errorf("%s is written anew as other bytes:\n%s\nwas\n%s", m, back.Bytes(3), m.Bytes(3))
	}
}

func seedTrees(f *testing.F) {
	golden, err := os.ReadFile("testdata/control-plane.txtar")
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(strings.ReplaceAll(string(golden), "-- overlays/cp/", "-- o/")))
	for _, name := range slices.Sorted(maps.Keys(attacks)) {
		f.Add([]byte(strings.NewReplacer("URL", "http://localhost:1", "HOST", "localhost:1").Replace("-- o/kustomization.yaml --\n" + attacks[name].kustomization + "\n-- o/p.yaml --\n" + pod("p"))))
	}
	for _, k := range []string{
		"", "namePrefix: my-\nnamespace: n\ncommonLabels: {a: b}\nimages: [{name: i, newTag: \"2\"}]", "patches: [{path: add.yaml}]\n-- o/add.yaml --\n" + pod("p", "    imag: x\n"),
		"patches:\n- target: {kind: Pod}\n  patch: |\n    - {op: add, path: /spec/hostNetwork, value: true}", "patches: [{path: j.yaml, target: {kind: Pod}}]\n-- o/j.yaml --\n- op: remove\n  path: /metadata/namespace\n",
		"patches: [{patch: a}]\npatchesJson6902: [{patch: b}]",
		"patchesStrategicMerge:\n- |\n  apiVersion: v1\n  kind: Pod\n  metadata: {name: p, namespace: kube-system}\n  spec: {hostPID: true}", "components: [../c]\n-- c/kustomization.yaml --\napiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\nnameSuffix: -x\n",
		"configMapGenerator: [{name: c, envs: [env], options: {annotations: {config.kubernetes.io/local-config: \"true\"}}}]\nreplacements:\n- source: {kind: ConfigMap, name: c, fieldPath: data.PERCH_SECRET}\n  targets: [{select: {kind: Pod}, fieldPaths: [spec.containers.0.workingDir], options: {create: true}}]\n-- o/env --\nPERCH_SECRET\n",
		"openapi: {path: p.yaml}", "helmCharts: [{name: x}]", "transformers: [t.yaml]\n-- o/t.yaml --\napiVersion: builtin\nkind: PrefixTransformer\nmetadata: {name: t}\nprefix: x-\n", "patches: [{path: /etc/passwd}]", "components: [../../c]", "configurations: [c.yaml]\n-- o/c.yaml --\nnamePrefix: [{path: metadata/name}]\n",
		"vars: [{name: V, objref: {kind: Pod, name: p, apiVersion: v1}, fieldref: {fieldpath: metadata.name}}]", "replicas: [{name: p, count: 2}]\ncrds: [p.yaml]\nlabels: [{pairs: {a: b}, includeSelectors: true}]",
	} {
		f.Add([]byte(one(k)))
	}
	for _, text := range []string{"", "-- o/p.yaml --\n" + pod("p"), "-- o/kustomization.yaml --\nresources: [../a]\n-- a/kustomization.yaml --\nresources: [../o]\n", "-- o/kustomization.yaml --\nresources: [b]\n-- o/b/kustomization.yaml --\nresources: [..]\n",
		"-- o/kustomization.yaml --\nresources: [link.yaml]\n-- o/link.yaml@ --\np.yaml\n-- o/p.yaml --\n" + pod("p"), "-- o@ --\nreal\n-- real/kustomization.yaml --\nresources: [p.yaml]\n-- real/p.yaml --\n" + pod("p"), "-- ../o/kustomization.yaml --\n-- /o/kustomization.yaml --\n",
		"-- o/kustomization.yaml --\nresources: [l.yaml]\n-- o/l.yaml --\napiVersion: v1\nkind: List\nitems: []\n", "-- o/kustomization.yaml --\nresources: [p.yaml, q]\n-- o/q/Kustomization --\nresources: [q.json]\n-- o/q/q.json --\n{\"apiVersion\": \"v1\", \"kind\": \"Pod\", \"metadata\": {\"name\": \"q\", \"namespace\": \"n\"}, \"spec\": {\"containers\": [{\"name\": \"c\", \"image\": \"i\"}], \"terminationGracePeriodSeconds\": 1e1}}\n-- o/p.yaml --\n" + pod("p"),
		"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + strings.Replace(pod("p"), "spec:", "  labels: {yes: \"1\", \"true\": \"2\"}\nspec:", 1)} {
		f.Add([]byte(text))
	}
}

// The digest is the same however a Pod is written down and however often it was written by us, and another one as soon as
// the content is another.
func FuzzDigest(f *testing.F) {
	for i, text := range []string{etcdYAML, pod("p"), "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nstatus: {phase: Running}\n",
		`{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p","namespace":"n","annotations":{"perch/digest":"x","perch/attempt":"3","a":"b"}},"spec":{"containers":null,"new":[1,1.0,-0,-0.0,1e3,1e21,null,{"a":null}]}}`,
		"apiVersion: v1\nKind: Pod\nmetadata: {name: a, annotations: {}}\nspec: {x: 18446744073709551615, y: 9223372036854775807, z: 0x10, f: 1.5, t: yes, s: \"yes\", n: ~, o: 0o7, e: 1e400}\n",
		"apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {a: {}, b: [], c: '', d: \"\\u2028\\u0085\\e\", e: \"a: b\\n# c\\n\", f: -0.0, g: 2001-01-01, h: !!binary aGVsbG8=, ? 1 : x}\n---\nb\n"} {
		f.Add([]byte(text), uint16(i))
	}
	f.Fuzz(func(t *testing.T, data []byte, pick uint16) {
		m, err := Parse("f.yaml", data)
		if err != nil {
			return
		}
		if len(m.Digest) != 64 {
			t.Fatalf("the digest is %q", m.Digest)
		}
		survives(t, m)
		doc := jsonOf(t, m.Content())
		for how, text := range rewritten(t, doc) {
			back, err := Parse("f.yaml", text)
			if err != nil {
				t.Fatalf("%s: %v\n%s", how, err, text)
			}
			if back.Digest != m.Digest || !bytes.Equal(back.Content(), m.Content()) {
				t.Errorf("%s: the digest is %s of\n%s\nand was %s of\n%s", how, back.Digest, back.Content(), m.Digest, m.Content())
			}
		}
		other := changed(doc, int(pick))
		text, err := json.Marshal(other)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := Parse("f.yaml", text); err == nil && (back.Digest == m.Digest || bytes.Equal(back.Content(), m.Content())) {
			t.Errorf("the digest is the same, %s, of\n%s\nand of\n%s", m.Digest, back.Content(), m.Content())
		}
	})
}

func jsonOf(t *testing.T, content []byte) map[string]any {
	t.Helper()
	text, err := yaml.YAMLToJSON(content)
	if err != nil {
		t.Fatal(err)
	}
	var doc map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, &doc); err != nil {
		t.Fatal(err)
	}
	return doc
}

// rewritten gives a content in other words.
func rewritten(t *testing.T, doc map[string]any) map[string][]byte {
	t.Helper()
	compact, err := json.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	indented, err := json.MarshalIndent(doc, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	block := marshal(doc)
	more := maps.Clone(doc)
	more["status"] = map[string]any{"phase": "Running"}
	more["nothing"] = nil
	metadata := cloneMapping(more["metadata"])
	annotations := cloneMapping(metadata["annotations"])
	annotations[DigestAnnotation], annotations[AttemptAnnotation], annotations["nothing"] = "x", "7", nil
	metadata["annotations"] = annotations
	more["metadata"] = metadata
	return map[string][]byte{
		"as JSON":                     compact,
		"as indented JSON":            indented,
		"as YAML":                     block,
		"with comments":               slices.Concat([]byte("# a comment\n"), block, []byte("# another\n")),
		"with a second document":      slices.Concat(block, []byte("---\nkind: Other\n")),
		"with what is not content":    marshal(more),
		"in reverse":                  reversed(doc),
		"as JSON, after a line break": append([]byte("\n"), compact...),
	}
}

// reversed writes the topmost keys in the reverse order.
func reversed(doc map[string]any) []byte {
	var b bytes.Buffer
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(doc))) {
		b.Write(marshal(map[string]any{key: doc[key]}))
	}
	return b.Bytes()
}

// changed copies a document and changes the pick-th scalar in it.
func changed(doc map[string]any, pick int) any {
	n := 0
	count(doc, &n)
	at := pick % max(n, 1)
	return changedAt(doc, &at)
}

func count(v any, n *int) {
	switch v := v.(type) {
	case map[string]any:
		for _, e := range v {
			count(e, n)
		}
	case []any:
		for _, e := range v {
			count(e, n)
		}
	default:
		*n++
	}
}

func changedAt(v any, at *int) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			out[key] = changedAt(v[key], at)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = changedAt(e, at)
		}
		return out
	}
	*at--
	if *at != -1 {
		return v
	}
	switch v := v.(type) {
	case string:
		return v + "x"
	case bool:
		return !v
	default:
		return fmt.Sprint(v) // a number or a null as a text
	}
}
