package strictyaml

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"

	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
	goyaml "sigs.k8s.io/yaml/goyaml.v3"
)

// documents are what each target of this file begins with.
var documents = []string{
	"source:\n  url: x\n", "a: &a [*a]\n", "<<: {a: b}\n", "? {a: b}\n: c\n", "{", "- - - -", "a: !!binary x", "\x00", "%YAML 9.9\n---\n",
	"a: &a\n  <<: *a\n", "&a ? *a : b", "items: [{name: &x 1}, *x]", "---\n...\n---\n", "a: .nan\n", "source: {every: 1}",
	"!!map [a]", "!!merge <<: 1", "<<: [*a]", "1: 2\ntrue: 3\n~: 4\n", "items: [{tags: {}}, {tags: 5}]",
	`{"source": {"url": "x"}}`, "source: {}\n---\n# the end\n...\n", "---\n---\nsource: {}\n", "source: {}\n---\nsource: {}\n",
	"source:\n  url: x\n  url: z\n", "source:\n  url: x\n  every: soon\n", "source: {every: 5m, attempts: 3}\nlabels: {a: b}\n",
	"apiVersion: 1\nsource:\n  url: [x]\n  attempts: many\n  urll: y\nitems:\n- name: {}\n  name: b\nfoo: bar\n",
	"items:\n- &a {name: x}\n- <<: *a\n  tags: [a, \"b\", 'c', |-\n   d]\n", "labels:\n  a: >-\n    folded\n    text\n  b: \"\\u00e9\\x41\"\n",
	"labels: {0x1: a, 1: b}\n", "labels: {yes: a, \"true\": b}\n", "labels: {1.0: a, \"1\": b}\n", "\ufeffsource: {url: x}\n", "labels: {a: \"x\u2028y\"}\n",
}

// What Decode accepts, Kubernetes' strict reading of the same bytes accepts, with the same value, each time.
func FuzzDecode(f *testing.F) {
	for _, text := range documents {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var got config
		if err := Decode(data, &got); err != nil {
			problemsOf(t, data, err)
			if !reflect.DeepEqual(got, config{}) {
				t.Errorf("it was refused, and the target changed: %+v", got)
			}
			return
		}
		for range 4 {
			var again, want config
			if err := Decode(data, &again); err != nil || !reflect.DeepEqual(got, again) {
				t.Errorf("read again it is %+v, %v, and was %+v", again, err, got)
			}
			text, err := yaml.YAMLToJSON(data)
			if err != nil {
				t.Fatal(err)
			}
			if strict, err := kjson.UnmarshalStrict(text, &want); err != nil || len(strict) > 0 || !reflect.DeepEqual(got, want) {
				t.Errorf("Kubernetes reads %+v, %v, %v, and we %+v", want, err, strict, got)
			}
		}
	})
}

// problemsOf holds an error to what is promised of it.
func problemsOf(t *testing.T, data []byte, err error) {
	t.Helper()
	var ps Problems
	if !errors.As(err, &ps) || len(ps) == 0 {
		t.Fatalf("not Problems: %v", err)
	}
	// The parser counts other line ends too, and may be beyond the last line.
	lines := 2
	for _, end := range []string{"\n", "\r", "\u0085", "\u2028", "\u2029"} {
		lines += bytes.Count(data, []byte(end))
	}
	for i, p := range ps {
		if p.Message == "" || p.Line < 0 || p.Line > lines {
			t.Errorf("%q has no message, or no line of %d", p, lines)
		}
		if i > 0 && p.Line > 0 && ps[i-1].Line > p.Line {
			t.Errorf("not in the order of the lines: %v", ps)
		}
	}
}

// The parser that finds lines and duplicates is another one than the one that reads the values: they must see one document.
func FuzzDocuments(f *testing.F) {
	for _, text := range documents {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		docs, err := ParseDocuments(data)
		if err != nil {
			problemsOf(t, data, err)
		}
		for _, d := range docs {
			d.DuplicateKeys() //nolint:errcheck // The fuzzer only checks for panics.
			for _, field := range append(d.Keys(""), "a.b[0].c", "a[*].b", "[1]", "labels[a]") {
				d.Line(field)
				d.Scalar(field)
				d.Len(field)
				if d.NearestLine(field) == 0 {
					t.Errorf("nothing is near %q", field)
				}
			}
		}
		var value any
		if Decode(data, &value) != nil {
			return
		}
		doc, err := ParseSingle(data)
		if err != nil || len(docs) != 1 {
			t.Fatalf("decoded, of %d documents, but: %v", len(docs), err)
		}
		if why := unlike(doc.node(), value); why != "" {
			t.Errorf("what the lines are of and what was decoded is not one document: %s in %#v", why, value)
		}
	})
}

// unlike says where a value is not that of a node. Scalars are compared if they are written as strings: what else plain
// text means the two versions of YAML see differently, and only the reader of the values decides.
func unlike(n *goyaml.Node, value any) string {
	n = resolveAlias(n)
	switch n.Kind {
	case goyaml.MappingNode:
		m, ok := value.(map[string]any)
		if !ok {
			return fmt.Sprintf("line %d: a mapping is a %T", n.Line, value)
		}
		return unlikeMapping(n, m)
	case goyaml.SequenceNode:
		list, ok := value.([]any)
		if !ok || len(list) != len(n.Content) {
			return fmt.Sprintf("line %d: a list of %d is a %T", n.Line, len(n.Content), value)
		}
		for i, c := range n.Content {
			if why := unlike(c, list[i]); why != "" {
				return why
			}
		}
	case goyaml.ScalarNode:
		quoted := n.Style&(goyaml.DoubleQuotedStyle|goyaml.SingleQuotedStyle|goyaml.LiteralStyle|goyaml.FoldedStyle) != 0
		if text, ok := value.(string); n.Tag == "!!str" && quoted && n.Style&goyaml.TaggedStyle == 0 && (!ok || text != n.Value) {
			return fmt.Sprintf("line %d: the text %q is %#v", n.Line, n.Value, value)
		}
	}
	return ""
}

func unlikeMapping(n *goyaml.Node, m map[string]any) string {
	merges := false
	for i := 0; i+1 < len(n.Content); i += 2 {
		merges = merges || isMergeKey(n.Content[i])
		if v, ok := m[resolveAlias(n.Content[i]).Value]; ok && !isMergeKey(n.Content[i]) {
			if why := unlike(n.Content[i+1], v); why != "" {
				return why
			}
		}
	}
	if !merges && len(m) != len(n.Content)/2 {
		return fmt.Sprintf("line %d: a mapping of %d keys has %d", n.Line, len(n.Content)/2, len(m))
	}
	return ""
}
