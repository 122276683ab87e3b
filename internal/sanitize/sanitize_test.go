package sanitize_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/sanitize"
)

func TestTextIsOneLineOfVisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"plain":                        "plain",
		" two\nlines\tand\ra tab ":     "two lines and a tab",
		"\x1b[31mred\x1b[0m\x07\x7f":   "[31mred[0m",
		"\u0085\u009b31mLatin-1":       "31mLatin-1",
		"a\u202eb\u200bc\ufeffd\u2028": "abcd",
		"bad \xff\xfe UTF-8":           "bad \uFFFD UTF-8",
		strings.Repeat("é", 100):       strings.Repeat("é", 18) + "…",
		"":                             "",
	} {
		if got := sanitize.Text(text, 40); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

func TestAMessageKeepsItsReason(t *testing.T) {
	for text, want := range map[string]string{
		"fetch\nmain: refused": "fetch main: refused",
		"render: " + strings.Repeat("é", 100) + "\u202e: no such file": "render: " + strings.Repeat("é", 4) + " … é: no such file",
	} {
		if got := sanitize.Message(text, 40); got != want || len(got) > 40 {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
