package strictyaml

import (
	"errors"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

type config struct {
	APIVersion string `json:"apiVersion"`
	Source     struct {
		URL      string           `json:"url"`
		Every    *metav1.Duration `json:"every,omitempty"`
		Attempts int              `json:"attempts"`
	} `json:"source"`
	Labels map[string]string `json:"labels"`
	Items  []item            `json:"items"`
}

type item struct {
	Name string          `json:"name"`
	Tags []string        `json:"tags"`
	For  metav1.Duration `json:"for"`
}

func TestDecodeSaysLineAndFieldOfEverythingThatIsWrong(t *testing.T) {
	tests := map[string]struct{ in, want string }{
		"nothing is wrong":                     {"source:\n  url: x\n", ""},
		"JSON is YAML":                         {`{"source": {"url": "x"}}`, ""},
		"a trailing empty document is fine":    {"source: {}\n---\n", ""},
		"a trailing comment is fine":           {"source: {}\n---\n# the end\n...\n", ""},
		"a comment before the document":        {"# hello\n---\nsource: {}\n", ""},
		"an unknown field":                     {"source:\n  url: x\n  urll: y\n", "line 3: source.urll: unknown field; did you mean url?"},
		"an unknown field in a list":           {"items:\n- name: a\n- nam: b\n", "line 3: items[1].nam: unknown field; did you mean name?"},
		"a key in the wrong case":              {"Source:\n  url: x\n", "line 1: Source: unknown field; did you mean source?"},
		"a duplicate key":                      {"source:\n  url: x\n  url: z\n", "line 3: source.url: duplicate key, first defined on line 2"},
		"a number written in two ways":         {"labels:\n  1: a\n  0x1: b\n", "line 3: labels.0x1: duplicate key: YAML reads it as \"1\", first defined on line 2; quote the key to make it a string"},
		"a boolean and the same as a text":     {"labels:\n  yes: a\n  \"true\": b\n", "line 3: labels.true: duplicate key, first defined on line 2"},
		"a text that is tagged as one":         {"labels:\n  !!str 0x1: a\n  1: b\n  no: c\n  \"yes\": d\n", ""},
		"a wrong type":                         {"source:\n  url: 5\n", "line 2: source.url: must be a string, got a number"},
		"a mapping for a string":               {"source:\n  url: {a: b}\n", "line 2: source.url: must be a string, got a mapping"},
		"a scalar for a mapping":               {"source: x\n", "line 1: source: must be a mapping, got a string"},
		"a YAML 1.1 boolean for a string":      {"labels:\n  a: x\n  b: yes\n", "line 3: labels.b: must be a string, got a boolean (YAML also treats yes, no, on, off, y and n as booleans; quote the value to make it a string)"},
		"a wrong element of a list":            {"items:\n- tags: [a, b]\n- tags:\n  - a\n  - 7\n", "line 5: items[1].tags[1]: must be a string, got a number"},
		"a type with its own decoder":          {"source:\n  url: x\n  every: soon\n", `line 3: source.every: time: invalid duration "soon"`},
		"a list with a hole behind it":         {"items:\n- for: soon\n  name: 1\n-\n", "line 2: items[0].for: time: invalid duration \"soon\"\nline 3: items[0].name: must be a string, got a number"},
		"the same mistake twice":               {"items:\n- {for: soon}\n- {name: a}\n- {for: soon, name: 1}\n", "line 2: items[0].for: time: invalid duration \"soon\"\nline 4: items[2].for: time: invalid duration \"soon\"\nline 4: items[2].name: must be a string, got a number"},
		"a duration without its unit":          {"source:\n  every: 30\n  urll: y\nlabels: {a: 1, b: 2}\n", "line 2: source.every: must be a string, got a number; a duration requires a unit, such as 30s or 4h\nline 3: source.urll: unknown field; did you mean url?\nline 4: labels.a: must be a string, got a number\nline 4: labels.b: must be a string, got a number"},
		"an empty input":                       {"", "contains no YAML document"},
		"only comments":                        {"# nothing\n", "contains no YAML document"},
		"two documents":                        {"source: {}\n---\nsource: {}\n", "line 3: found a second document: only one is allowed"},
		"an empty document first":              {"---\n---\nsource: {}\n", "line 3: document must not be preceded by an empty document"},
		"a syntax error":                       {"source:\n  url: 'x\n", "line 2: invalid YAML: found unexpected end of stream: the quote that opens on this line is not closed"},
		"a tab for indentation":                {"source:\n\turl: x\n", "line 2: invalid YAML: the line is indented with a tab; YAML must be indented with spaces"},
		"an indentation that breaks":           {"source:\n  url: x\n  ref: y\n\n # why\n every: 5m\nlabels:\n  a: b\n", "line 6: invalid YAML: did not find expected key: the indentation differs from the lines above, or text follows a closing quote or bracket"},
		"a list that breaks":                   {"items:\n  - name: a\n - name: b\n", "line 3: invalid YAML: did not find expected key: the indentation differs from the lines above, or text follows a closing quote or bracket"},
		"a value with a block below it":        {"apiVersion: x\nsource:\n  url: x\n    every: 5m\n", "line 4: invalid YAML: mapping values are not allowed in this context: the line is indented under a key that already has a value, or a string that contains a colon is not quoted"},
		"a key without a colon":                {"source:\n  url: x\n  every\n  attempts: 3\n", "line 3: invalid YAML: could not find expected ':': a key is not followed by a colon and a space, or a multi-line string is not indented"},
		"a space that is none":                 {"source:\n  url: x\n\u00a0 every: 5m\n", "line 3: \\u00a0 every: unknown field: found U+00A0, which looks like a space but is not YAML whitespace (common in text copied from a web page); replace it with a space"},
		"a space that is none, in a key":       {"source:\n  url: x\n  \u00a0every: 5m\n", "line 3: source.\\u00a0every: unknown field: found U+00A0, which looks like a space but is not YAML whitespace (common in text copied from a web page); replace it with a space"},
		"marks of a merge":                     {"source:\n  url: x\n<<<<<<< HEAD\n  ref: a\n=======\n  ref: b\n>>>>>>> topic\n", "line 3: found merge conflict markers (<<<<<<<, =======, >>>>>>>): resolve the conflict and remove the markers"},
		"a tab behind a value":                 {"source:\n  url: x\n\tevery: 5m\n", "line 3: invalid YAML: the line is indented with a tab; YAML must be indented with spaces"},
		"a space that is none behind a value":  {"source:\n  url: x\n\u00a0 \u00a0 every: 5m\n  attempts: 3\n", "line 3: invalid YAML: found U+00A0, which looks like a space but is not YAML whitespace (common in text copied from a web page); replace it with a space"},
		"a Windows code page":                  {"source:\n  url: x\nlabels: {city: M\xfcnchen}\n", "line 3: byte 0xfc is not valid UTF-8: the file uses another encoding, such as a Windows code page; save it as UTF-8"},
		"UTF-16 that does not say so":          {"s\x00o\x00", "line 1: found a NUL byte: the file is UTF-16 or binary; save it as UTF-8"},
		"an unknown alias":                     {"source: *nowhere\n", "invalid YAML: unknown anchor 'nowhere' referenced"},
		"an anchor that contains itself":       {"items: &a\n- tags: *a\n", `line 1: invalid YAML: anchor "a" contains itself`},
		"a key that is a list":                 {"? [a, b]\n: c\n", "line 1: keys must be strings"},
		"an unknown field through a merge key": {"items:\n- &a\n  name: x\n  nope: y\n- <<: *a\n", "line 4: items[0].nope: unknown field\nline 4: items[1].nope: unknown field"},
		"everything at once": {
			"apiVersion: 1\nsource:\n  url: [x]\n  attempts: many\n  urll: y\nitems:\n- name: {}\n  name: b\nfoo: bar\n",
			"line 1: apiVersion: must be a string, got a number\n" +
				"line 3: source.url: must be a string, got a list\n" +
				"line 4: source.attempts: must be an integer, got a string\n" +
				"line 5: source.urll: unknown field; did you mean url?\n" +
				"line 8: items[0].name: duplicate key, first defined on line 7\n" +
				"line 9: foo: unknown field",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var c config
			err := Decode([]byte(tt.in), &c)
			got := ""
			if err != nil {
				got = err.Error()
				if !errors.As(err, new(Problems)) {
					t.Errorf("the error is a %T, not Problems", err)
				}
			}
			if tt.want == "line 1: keys must be strings" {
				got, _, _ = strings.Cut(got, "\n") // what the conversion to JSON adds depends on the library
			}
			if got != tt.want {
				t.Errorf("got:\n%s\nwant:\n%s", got, tt.want)
			}
		})
	}
}

func TestDecodeKeepsDefaultsThatTheDocumentDoesNotSet(t *testing.T) {
	c := config{APIVersion: "default"}
	c.Source.Attempts = 3
	if err := Decode([]byte("source: {url: x}\n"), &c); err != nil {
		t.Fatal(err)
	}
	if c.APIVersion != "default" || c.Source.Attempts != 3 || c.Source.URL != "x" {
		t.Errorf("got %+v", c)
	}
	if err := Decode([]byte("source: {url: y, bad: 1}\n"), &c); err == nil || c.Source.URL != "x" {
		t.Errorf("a bad document changed the target: %+v, error %v", c, err)
	}
}

func TestWhatIsRightIsDecodedBesideWhatIsWrong(t *testing.T) {
	c := config{APIVersion: "default"}
	problems := DecodePartial([]byte("source: {url: x, every: soon, urll: y}\nitems: [{name: a, tags: [1, b]}]\n"), &c)
	if len(problems) != 3 || c.APIVersion != "default" || c.Source.URL != "x" || len(c.Items) != 1 || c.Items[0].Name != "a" {
		t.Errorf("%v: %+v", problems, c)
	}
}

func TestAliasBombsAreRefusedWithoutExpandingThem(t *testing.T) {
	var b strings.Builder
	b.WriteString("a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n")
	for i := 1; i < 60; i++ {
		prev, this := string(rune('a'+(i-1)%26))+strings.Repeat("x", i-1), string(rune('a'+i%26))+strings.Repeat("x", i)
		if i == 1 {
			prev = "a0"
		}
		b.WriteString(this + ": &" + this + " [" + strings.Repeat("*"+prev+", ", 9) + "*" + prev + "]\n")
	}
	for name, read := range map[string]func([]byte) error{
		"Decode":    func(d []byte) error { return Decode(d, &config{}) },
		"Documents": func(d []byte) error { _, err := ParseDocuments(d); return err },
	} {
		if err := read([]byte(b.String())); err == nil || !strings.Contains(err.Error(), "aliases expand to too many nodes") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestInputThatIsTooLargeOrTooDeepIsRefused(t *testing.T) {
	if err := Decode(make([]byte, MaxBytes), &config{}); err == nil || !strings.Contains(err.Error(), "must be less than") {
		t.Errorf("large: got %v", err)
	}
	if err := Decode([]byte(strings.Repeat("[", 5000)+strings.Repeat("]", 5000)), &config{}); err == nil || !strings.Contains(err.Error(), "nesting exceeds") {
		t.Errorf("deep: got %v", err)
	}
}

func TestLineFindsAField(t *testing.T) {
	const in = `# first
base: &base
  image: x
  env: [a, b]
---
metadata:
  annotations:
    perch/wave: "1"
    a.b/c: d
spec:
  containers:
  - &c
    name: one
    image: y
  - <<: *c
    name: two
`
	for field, want := range map[string]int{
		"base.env[1]":                      4,
		"metadata.annotations[perch/wave]": 8,
		"metadata.annotations.a.b/c":       9,
		"spec.containers[0].image":         14,
		"spec.containers[1].name":          16,
		"spec.containers[1].image":         14,
		"spec.containers[2]":               0,
		"spec.nope":                        0,
	} {
		if got := FindLine([]byte(in), field); got != want {
			t.Errorf("Line(%q) = %d, want %d", field, got, want)
		}
	}
}

func TestAZeroDocumentHasNothing(t *testing.T) {
	var d Document
	if d.Line("a.b") != 0 || d.NearestLine("a") != 0 || d.StartLine() != 0 || d.IsMapping() || d.Keys("") != nil || d.Len("") != 0 || d.DuplicateKeys() != nil {
		t.Error("it has something")
	}
}
