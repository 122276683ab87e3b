// Package sanitize makes text of strangers safe for logs, terminals and status: nothing in it hides, reorders or ends the text
// around it.
package sanitize

import (
	"strings"
	"unicode"
)

// Text is one line of visible characters: line ends and tabs become spaces, what is not visible goes, and it is cut to limit bytes
// at the end of a character.
func Text(text string, limit int) string {
	text = visible(text)
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("…")], "") + "…"
}

// Message is Text for an error or a reason, of which it keeps the end as well: Middle.
func Message(text string, limit int) string { return Middle(visible(text), limit) }

// Middle shortens an error to limit bytes by leaving out its middle: it begins with what was done, and ends with why that failed.
func Middle(text string, limit int) string {
	const gap = " … "
	if len(text) <= limit {
		return text
	}
	half := max(0, limit-len(gap)) / 2
	return strings.ToValidUTF8(text[:half], "") + gap + strings.ToValidUTF8(text[len(text)-half:], "")
}

// OneLine is a text without its line ends.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// Hash abbreviates a commit or a digest for people.
func Hash(hash string) string {
	if hash == "" {
		return "none"
	}
	return hash[:min(len(hash), 12)]
}

func visible(text string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case IsControl(r) || IsInvisible(r):
			return -1
		}
		return r
	}, strings.ToValidUTF8(text, "\uFFFD")))
}

// IsControl reports the control characters of ASCII and Latin-1, which a terminal obeys.
func IsControl(r rune) bool { return unicode.IsControl(r) }

// IsInvisible reports the characters that reorder or hide the text around them: a commit's subject must not be able to rewrite
// the log line that it is shown in.
func IsInvisible(r rune) bool { return unicode.Is(unicode.Cf, r) || r == '\u2028' || r == '\u2029' }
