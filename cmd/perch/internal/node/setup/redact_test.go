package setup

import (
	"strings"
	"testing"
)

func TestDocument_KeepsNoSecretInAComment(t *testing.T) {
	url := newSetting("source.url", "https://example.com/new.git")
	for name, tt := range map[string]struct{ before, want string }{
		"a password":                 {"source:\n  url: https://ada:s3cret@example.com/a.git\n", `# Before perch setup: url: "https://xxxxx@example.com/a.git"`},
		"a token as the username":    {"source: {url: 'https://s3cret@example.com/a.git'}\n", "https://xxxxx@example.com/a.git"},
		"a token in the query":       {"source:\n  url: https://example.com/a.git?token=s3cret\n", "https://example.com/a.git?xxxxx"},
		"special characters":         {"source:\n  url: \"https://ada:s3cret/ @s3cret@example.com/a.git\"\n", "https://xxxxx@example.com/a.git"},
		"a question mark":            {"source:\n  url: https://ada:s3cret?s3cret@example.com/a.git\n", "url: xxxxx"},
		"an scp-like address":        {"source:\n  url: ada:s3cret@example.com:a.git\n", "xxxxx@example.com:a.git"},
		"a malformed scheme":         {"source:\n  url: https:/ada:s3cret@example.com/a.git\n", "xxxxx@example.com/a.git"},
		"another field on that line": {"source: {ref: old, url: 'https://ada:s3cret@example.com/a.git'}\n", "# Before perch setup: ref: old\n"},
		"an SSH login name is kept":  {"source:\n  url: git@example.com:a.git\n", "# Before perch setup: url: git@example.com:a.git\n"},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := parseDocument([]byte(tt.before))
			if err != nil {
				t.Fatal(err)
			}
			if err := d.apply(newSetting("source.ref", "new"), url); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(d.text, "s3cret") || !strings.Contains(d.text, tt.want) {
				t.Errorf("got\n%s\nwant %q and no secret", d.text, tt.want)
			}
		})
	}
	t.Run("the report omits a token in the new URL", func(t *testing.T) {
		if got := newSetting("source.url", "https://s3cret@example.com/a.git").String(); strings.Contains(got, "s3cret") {
			t.Error(got)
		}
	})
}
