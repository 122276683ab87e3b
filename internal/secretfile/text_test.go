package secretfile_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/secretfile"
)

func TestRead_DropsWhatEditorsAdd(t *testing.T) {
	for name, tt := range map[string]struct {
		read                   func(string) ([]byte, error)
		content, want, wantErr string
	}{
		"a token loses a byte order mark and whitespace": {secretfile.ReadToken, "\uFEFF\n hunter2\u00a0\u200b\t \r\n", "hunter2", ""},
		"a password keeps its spaces":                    {secretfile.ReadLine, "\uFEFF hunter2 \r\n", " hunter2 ", ""},
		"a key loses a byte order mark":                  {secretfile.Read, "\uFEFFa\nb\n", "a\nb", ""},
		"a CA bundle loses a byte order mark":            {secretfile.ReadPublic, "\uFEFFa\n", "a\n", ""},
		"a binary secret is kept":                        {secretfile.ReadBinary, "\xff\xfe\x00 ", "\xff\xfe\x00 ", ""},
		"a blank token is an error":                      {secretfile.ReadToken, "\uFEFF \n", "", "is empty"},
		"a token of two lines is an error":               {secretfile.ReadToken, "hunter2\nhunter2", "", "single line"},
		"a binary secret loses the mark of UTF-8":        {secretfile.ReadBinary, "\uFEFFhunter2\r\n", "hunter2", ""},
		"a password keeps bytes that are not UTF-8":      {secretfile.ReadLine, "\uFEFFM\xfcnchen\n", "M\xfcnchen", ""},
		"a binary keyring is kept":                       {secretfile.ReadPublic, "\x99\x01\xff\xfe\x00\n", "\x99\x01\xff\xfe\x00\n", ""},
		"a token may be in UTF-16":                       {secretfile.ReadToken, "\xff\xfeh\x00\r\x00\n\x00", "h", ""},
		"a key may be in big-endian UTF-16":              {secretfile.Read, "\xfe\xff\x00a\x00\n\x00b\x00\n", "a\nb", ""},
		"UTF-16 without a mark is an error":              {secretfile.ReadToken, "h\x00i\x00", "", "save it as UTF-8"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "secret")
			write(t, path, tt.content)
			got, err := tt.read(path)
			if tt.wantErr != "" {
				errorSays(t, err, tt.wantErr, path)
			} else if err != nil || string(got) != tt.want {
				t.Errorf("got %q and the error %v, want %q", got, err, tt.want)
			}
		})
	}
}

func TestWhitespaceHint_NamesTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for content, hasHint := range map[string]bool{"hunter2 \n": true, " hunter2": true, "hunter 2\r\n": false} {
		write(t, path, content)
		if hint := secretfile.WhitespaceHint(path); strings.Contains(hint, path) != hasHint || strings.Contains(hint, "hunter") {
			t.Errorf("got the hint %q for %q", hint, content)
		}
	}
}
