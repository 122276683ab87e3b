package strictyaml

import "testing"

func TestToFlowStyle_RemovesOnlyComments(t *testing.T) {
	for name, test := range map[string]struct{ text, want string }{
		"comments in every position":         {"# a\nb: # c\n  - d # e # f\n  # g\n--- # h\ni: [ # j\n  k] # l", "\nb:\n  - d\n\n---\ni: [\n  k]"},
		"number signs in keys and values":    {"a#b: 'c # d' # e\nf: \"\\x23@2@ #\"\ng: |- # h\n  # i\n", "a#b: 'c # d'\nf: \"\\x23@2@ #\"\ng: |-\n  # i\n"},
		"CRLF":                               {"a: b # c\r\nd: e\r\n", "a: b\r\nd: e\r\n"},
		"a comment that ends a block scalar": {"a: |+\n# b\nc: d\n", "a: |+\n# b\nc: d\n"},
		"a list that would look like JSON":   {"# a\n[{b: c}]\n", "# a\n[{b: c}]\n"},
	} {
		t.Run(name, func(t *testing.T) {
			docs, err := ParseDocuments([]byte(test.text))
			if err != nil {
				t.Fatal(err)
			}
			if got := ToFlowStyle([]byte(test.text), docs, false); string(got) != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
