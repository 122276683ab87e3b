// Package sanitize makes untrusted text safe for logs, terminals and status output, so that it cannot hide, reorder or
// terminate the surrounding text.
package sanitize

import (
	"encoding/json"
	"regexp"
	"strings"
	"unicode"
)

// Text returns text as a single line of visible characters. It replaces line breaks and tabs with spaces, removes
// invisible characters, and truncates the result to maxBytes at a character boundary.
func Text(text string, maxBytes int) string {
	text = stripInvisible(text)
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes-len("…")], "") + "…"
}

// Message is like Text but truncates the middle, so that the end of an error message is preserved.
func Message(text string, maxBytes int) string { return TruncateMiddle(stripInvisible(text), maxBytes) }

// Lines is like Message, but keeps line breaks and indentation.
func Lines(text string, maxBytes int) string {
	return TruncateMiddle(strings.Map(func(r rune) rune {
		isLayout := r == '\n' || r == '\t'
		if !isLayout && (IsControl(r) || IsInvisible(r)) {
			return -1
		}
		return r
	}, text), maxBytes)
}

var jsonStringPattern = regexp.MustCompile(`(?s)"(\\.|[^"\\])*"`)

// JSON applies clean to every string and key of a document, so that no field can be forgotten.
func JSON(data []byte, clean func(string) string) []byte {
	return jsonStringPattern.ReplaceAllFunc(data, func(literal []byte) []byte {
		var text string
		_ = json.Unmarshal(literal, &text)     // An invalid string becomes empty.
		literal, _ = json.Marshal(clean(text)) //nolint:errchkjson // Every string can be encoded.
		return literal
	})
}

// TruncateMiddle shortens text to maxBytes by removing its middle. It suits error messages, which start with the
// operation and end with the cause.
func TruncateMiddle(text string, maxBytes int) string {
	const gap = " … "
	if len(text) <= maxBytes {
		return text
	}
	half := max(0, maxBytes-len(gap)) / 2
	return strings.ToValidUTF8(text[:half], "") + gap + strings.ToValidUTF8(text[len(text)-half:], "")
}

// OneLine collapses each run of whitespace, including line breaks, into a single space.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// ShortHash abbreviates a commit hash or digest for display. It returns "none" for an empty string.
func ShortHash(hash string) string {
	if hash == "" {
		return "none"
	}
	return hash[:min(len(hash), 12)]
}

func stripInvisible(text string) string {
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

// IsControl reports whether r is an ASCII or Latin-1 control character, which a terminal would interpret.
func IsControl(r rune) bool { return unicode.IsControl(r) }

// IsInvisible reports whether r can reorder or hide the surrounding text. Such characters would allow a commit subject
// to rewrite the log line in which it appears.
func IsInvisible(r rune) bool { return unicode.Is(unicode.Cf, r) || r == '\u2028' || r == '\u2029' }
