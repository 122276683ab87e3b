// Package textfile decodes the text files that people save.
package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a byte order mark, and converts the text to UTF-8 if the mark is that of UTF-16, which Windows
// PowerShell writes. Data without a mark is unchanged. Do not pass binary data, which may start like a mark by chance.
func Decode(data []byte) []byte {
	// The decoder cannot fail, because it replaces invalid UTF-16 with U+FFFD.
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return text
}
