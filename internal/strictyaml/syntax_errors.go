package strictyaml

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	yaml "sigs.k8s.io/yaml/goyaml.v3"

	"github.com/perch-gitops/perch/internal/textfile"
)

// errorPrefixPattern matches the prefix and line number of a syntax error from the YAML libraries.
var errorPrefixPattern = regexp.MustCompile(`^(?:error converting YAML to JSON: )?(?:yaml: )?(?:line (\d+): )?`)

// syntaxHints maps parser messages to their usual causes. For these errors, the parser often reports the start of the
// block instead of the invalid line.
var syntaxHints = []struct{ message, cause string }{
	{"did not find expected key", "the indentation differs from the lines above, or text follows a closing quote or bracket"},
	{"did not find expected '-' indicator", "all items of a list must have the same indentation"},
	{"mapping values are not allowed in this context", "the line is indented under a key that already has a value, or a string that contains a colon is not quoted"},
	{"could not find expected ':'", "a key is not followed by a colon and a space, or a multi-line string is not indented"},
	{"found a tab character", "YAML must be indented with spaces"},
	{"found character that cannot start any token", "a string that starts with @, ` or % must be quoted"},
	{"did not find expected ','", "a bracket is not closed, or a comma is missing"},
}

// explainSyntaxError converts an error from the YAML library into a Problem with the line and the likely cause.
func explainSyntaxError(data []byte, err error) Problem {
	data = textfile.Decode(data) // The parser has decoded it too.
	message, line := splitParserError(err)
	p := Problem{Line: line, Message: "invalid YAML: " + message}
	for _, find := range []func([]byte) (int, string){findEncodingError, findConflictMarker} {
		if foundLine, reason := find(data); reason != "" {
			return Problem{Line: foundLine, Message: reason}
		}
	}
	if p, isFound := explainAliasAsFileName(data, message); isFound {
		return p
	}
	if message == "found unexpected end of stream" {
		p.Message += ": the quote that opens on this line is not closed"
	}
	for _, hint := range syntaxHints {
		if strings.HasPrefix(message, hint.message) {
			lines := slices.Collect(bytes.Lines(data))
			p.Line = findFailingLine(data, lines, message)
			p.Message += ": " + hint.cause
			// The parser may have read the previous line as the start of a multi-line string, so check both lines.
			for _, line := range []int{p.Line, previousContentLine(lines, p.Line)} {
				if line == 0 {
					continue
				}
				if reason := describeInvalidWhitespace(string(lines[line-1])); reason != "" {
					p.Line = line
					p.Message = "invalid YAML: " + reason
					break
				}
			}
		}
	}
	return p
}

var fileAliasPattern = regexp.MustCompile(`(\w+File): +\*([\w-]+)`)

// explainAliasAsFileName replaces the parser's message about an unknown anchor in a field that names a file. That message quotes
// the value, which may be a password that starts with an asterisk.
func explainAliasAsFileName(data []byte, message string) (p Problem, isFound bool) {
	for _, match := range fileAliasPattern.FindAllSubmatch(data, -1) {
		if strings.HasPrefix(message, "unknown anchor '"+string(match[2])+"'") {
			line := lineAtOffset(data, bytes.Index(data, match[0]))
			return Problem{Line: line, Message: fmt.Sprintf("invalid YAML: %s refers to an unknown anchor; it must name a file", match[1])}, true
		}
	}
	return Problem{}, false
}

// splitParserError splits a parser error into its message and its line number, which is 0 if there is none.
func splitParserError(err error) (message string, line int) {
	message = strings.ReplaceAll(err.Error(), "\n", " ")
	m := errorPrefixPattern.FindStringSubmatchIndex(message)
	if m[2] >= 0 {
		line, _ = strconv.Atoi(message[m[2]:m[3]])
	}
	return message[m[1]:], line
}

// findEncodingError returns the line and a description of the first NUL byte or invalid UTF-8 sequence.
func findEncodingError(data []byte) (line int, reason string) {
	offset := bytes.IndexByte(data, 0)
	if offset >= 0 {
		return lineAtOffset(data, offset), "found a NUL byte: the file is UTF-16 or binary; save it as UTF-8"
	}
	for offset = 0; offset < len(data); {
		r, size := utf8.DecodeRune(data[offset:])
		if r == utf8.RuneError && size == 1 {
			return lineAtOffset(data, offset), fmt.Sprintf("byte 0x%02x is not valid UTF-8: the file uses another encoding, such as a Windows code page; save it as UTF-8", data[offset])
		}
		offset += size
	}
	return 0, ""
}

// findConflictMarker returns the line and a description of the first merge conflict marker.
func findConflictMarker(data []byte) (line int, reason string) {
	for text := range bytes.Lines(data) {
		if line++; bytes.HasPrefix(text, []byte("<<<<<<< ")) {
			return line, "found merge conflict markers (<<<<<<<, =======, >>>>>>>): resolve the conflict and remove the markers"
		}
	}
	return 0, ""
}

func lineAtOffset(data []byte, offset int) int { return 1 + bytes.Count(data[:offset], []byte("\n")) }

// findFailingLine returns the line at which parsing fails. The parser reads ahead, so the function also checks whether
// the preceding lines alone produce the same error.
func findFailingLine(data []byte, lines [][]byte, message string) int {
	reader := bytes.NewReader(data)
	firstParserError(oneByteReader{reader})
	line := previousContentLine(lines, lineAtOffset(data, len(data)-reader.Len()-1)+1)
	for range 3 {
		previous := previousContentLine(lines, line)
		if previous == 0 || firstParserError(bytes.NewReader(bytes.Join(lines[:previous], nil))) != message {
			break
		}
		line = previous
	}
	return line
}

// previousContentLine returns the last line before the given one that is neither blank nor a comment, or 0.
func previousContentLine(lines [][]byte, line int) int {
	for line = min(line-1, len(lines)); line > 0; line-- {
		if text := bytes.TrimSpace(lines[line-1]); len(text) > 0 && text[0] != '#' {
			break
		}
	}
	return line
}

// firstParserError returns the message of the first parser error, without its position.
func firstParserError(in io.Reader) (message string) {
	defer func() { recover() }() //nolint:errcheck // The parser panics on some input; there is no message then.
	for decoder := yaml.NewDecoder(in); ; {
		if err := decoder.Decode(&yaml.Node{}); errors.Is(err, io.EOF) {
			return ""
		} else if err != nil {
			message, _ = splitParserError(err)
			return message
		}
	}
}

// oneByteReader returns one byte per Read, so that the unread length shows how far the parser has read.
type oneByteReader struct{ *bytes.Reader }

func (s oneByteReader) Read(p []byte) (int, error) { return s.Reader.Read(p[:min(1, len(p))]) }

// describeInvalidWhitespace describes a character in line that resembles a space but is not one in YAML. It returns an
// empty string if there is none.
func describeInvalidWhitespace(line string) string {
	indent := line[:len(line)-len(strings.TrimLeftFunc(line, unicode.IsSpace))]
	if strings.Contains(indent, "\t") {
		return "the line is indented with a tab; YAML must be indented with spaces"
	}
	if i := strings.IndexFunc(line, isSpaceLookalike); i >= 0 {
		r, _ := utf8.DecodeRuneInString(line[i:])
		return fmt.Sprintf("found %U, which looks like a space but is not YAML whitespace (common in text copied from a web page); replace it with a space", r)
	}
	return ""
}

func isSpaceLookalike(r rune) bool {
	return r > unicode.MaxASCII && unicode.IsSpace(r) || r == 0x200b || r == 0xfeff
}
