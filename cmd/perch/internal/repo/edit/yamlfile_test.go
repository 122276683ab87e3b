package edit

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestYAMLFile_KeepsDocumentMarkers(t *testing.T) {
	for name, text := range map[string]string{
		"a start":                   "---\nkey: old\n",
		"comments around the start": "# License\n\n--- # yamllint\n# About the key\nkey: old\n\nother: 1\n",
		"a directive":               "%YAML 1.1\n---\nkey: old\n",
		"Windows line endings":      "---\r\nkey: old\r\n",
		"an end":                    "---\nkey: old\n...\n# vim: ft=yaml\n",
		"markers in a string":       "key: old\ntext: |\n  ---\n  ...\n",
	} {
		t.Run(name, func(t *testing.T) {
			file, err := ReadYAMLFile(fstest.MapFS{"a.yaml": {Data: []byte(text)}}, "a.yaml")
			if err != nil {
				t.Fatal(err)
			}
			value := FindValue(file.Root, "key")
			if line := strings.Split(text, "\n")[value.Line-1]; !strings.HasPrefix(line, "key:") {
				t.Errorf("the value has line %d, which is %q", value.Line, line)
			}
			SetString(value, "new")
			got, err := file.Encode(file.Root)
			if want := strings.Replace(text, "old", "new", 1); err != nil || string(got) != want {
				t.Errorf("got %q, error %v; want %q", got, err, want)
			}
		})
	}
}
