package edit

import (
	"testing"
	"testing/fstest"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestYAMLFile_EditsAnyEncodingAndKeepsLineEndings(t *testing.T) {
	for name, e := range map[string]encoding.Encoding{
		"UTF-8":                        encoding.Nop,
		"UTF-8 with a byte order mark": unicode.UTF8BOM,
		"UTF-16":                       unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	} {
		t.Run(name, func(t *testing.T) {
			data, err := e.NewEncoder().Bytes([]byte("# Zürich\r\na: old\r\n\r\nb: c\r\n"))
			if err != nil {
				t.Fatal(err)
			}
			f, err := ReadYAMLFile(fstest.MapFS{"a.yaml": {Data: data}}, "a.yaml")
			if err != nil {
				t.Fatal(err)
			}
			f.Root.Content[1].Value = "new"
			const want = "# Zürich\r\na: new\r\n\r\nb: c\r\n"
			if got, err := f.Encode(f.Root); err != nil || string(got) != want {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		})
	}
}
