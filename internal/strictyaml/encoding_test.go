package strictyaml_test

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

func TestParseDocuments_ExplainsErrorsInUTF16(t *testing.T) {
	for text, want := range map[string]string{
		"a:\r\n\tb: c\r\n":                   "line 2: invalid YAML: the line is indented with a tab",
		"a: b\r\n<<<<<<< HEAD\r\nc: d\r\n":   "line 2: found merge conflict markers",
		"a: b\r\npasswordFile: *hunter2\r\n": "line 2: invalid YAML: passwordFile refers to an unknown anchor",
	} {
		data, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		_, err = strictyaml.ParseDocuments(data)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
