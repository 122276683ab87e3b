// Package shell formats commands that users copy into a shell.
package shell

import (
	"regexp"
	"strings"
	"unicode"

	"mvdan.cc/sh/v3/syntax"

	"github.com/perch-gitops/perch/internal/lists"
)

var plainWordPattern = regexp.MustCompile(`^[\w./:,@+-]+$`)

// Quote returns text as one word of a shell command. It prefers single quotes, the only ones in which an interactive shell
// ignores "!". Characters that a terminal would interpret or hide are escaped instead.
func Quote(text string) string {
	if plainWordPattern.MatchString(text) {
		return text
	}
	if !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	word, err := syntax.Quote(text, syntax.LangBash)
	if err != nil { // The text has a null byte, which no shell can pass on.
		return "''"
	}
	return word
}

// Join returns the command that consists of words.
func Join(words []string) string {
	return strings.Join(lists.Map(words, Quote), " ")
}
