package strictyaml

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/textfile"
)

// These constants limit the keys and values of a stream. The parser needs 200 bytes for each, which can take two bytes of input,
// and it cannot be stopped halfway.
const (
	maxNodes = 1_000_000
	// maxDecodedNodes applies to decoding, which holds several copies. It allows 100 for each of 5,000 nodes in a fleet file.
	maxDecodedNodes = 500_000
)

// IsTooLarge reports whether ParseDocuments refuses data for its size.
func IsTooLarge(data []byte) bool {
	return len(data) >= MaxBytes || checkNodeCount(data, maxNodes) != nil
}

// checkNodeCount returns a *TooLargeError if data has more keys and values than a limit, without parsing it.
func checkNodeCount(data []byte, limit int) error {
	if len(data) > limit && estimateNodes(textfile.Decode(data)) > limit {
		return &TooLargeError{Reason: fmt.Sprintf("has more than %d keys and values", limit)}
	}
	return nil
}

// estimateNodes counts the scalars, flow collections and documents in a text. It skips comments and the content of strings.
// It misses block collections and some omitted values, so the parser may create up to three times as many nodes.
func estimateNodes(text []byte) (count int) {
	flowDepth := 0
	lineStart := 0
	for i := 0; i < len(text); {
		rest := text[i:]
		length := 1
		switch b := rest[0]; {
		case b == '\n', b == '\r':
			lineStart = i + 1
		case b == ':' && flowDepth > 0:
			if value := bytes.TrimLeft(rest[1:], " \t\r\n"); bytes.HasPrefix(value, []byte(",")) {
				count += 2 // In a list, this is a mapping with an omitted value.
			}
		case b == ' ', b == '\t', b == ',', b == ':' && isBlankAt(rest, 1):
		case b == '#':
			length = measureLine(rest)
		case b == '&', b == '!':
			length = measureProperty(rest)
		case b == ']', b == '}':
			flowDepth = max(0, flowDepth-1)
		case b == '[', b == '{':
			flowDepth++
			count++
		case (b == '-' || b == '?') && isBlankAt(rest, 1):
			if isOmitted := len(bytes.TrimLeft(rest[1:min(len(rest), 3)], " \r\n-?")) == 0; isOmitted {
				count++ // Otherwise the item itself is counted.
			}
		case b == '"', b == '\'':
			length = measureQuoted(rest)
			count++
		case (b == '|' || b == '>') && flowDepth == 0:
			length = measureBlockScalar(rest, measureIndent(text[lineStart:]))
			count++
		case bytes.HasPrefix(rest, []byte("---")) && isBlankAt(rest, 3):
			length = 3
			count++
		default:
			length = measurePlain(rest, flowDepth > 0)
			count++
		}
		i += length
	}
	return count
}

func isBlankAt(text []byte, i int) bool {
	return i >= len(text) || strings.IndexByte(" \t\r\n", text[i]) >= 0
}

func isFlowIndicator(b byte) bool { return strings.IndexByte(",[]{}", b) >= 0 }

func measureIndent(line []byte) int { return len(line) - len(bytes.TrimLeft(line, " ")) }

// measureLine returns the length of the first line without its line break.
func measureLine(text []byte) int {
	if end := bytes.IndexAny(text, "\r\n"); end >= 0 {
		return end
	}
	return len(text)
}

// measureProperty returns the length of the anchor or tag at the start of text.
func measureProperty(text []byte) int {
	i := 1
	for !isBlankAt(text, i) && !isFlowIndicator(text[i]) {
		i++
	}
	return i
}

// measureQuoted returns the length of the quoted string at the start of text.
func measureQuoted(text []byte) int {
	quote := text[0]
	for i := 1; i < len(text); i++ {
		isEscape := quote == '"' && text[i] == '\\' || quote == '\'' && bytes.HasPrefix(text[i:], []byte("''"))
		if isEscape {
			i++
		} else if text[i] == quote {
			return i + 1
		}
	}
	return len(text)
}

// measurePlain returns the length of the part of a plain scalar that is on the first line of text.
func measurePlain(text []byte, isInFlow bool) int {
	end := 1
	for ; end < len(text); end++ {
		b := text[end]
		endsKey := b == ':' && isBlankAt(text, end+1)
		startsComment := b == '#' && isBlankAt(text, end-1)
		if b == '\n' || b == '\r' || endsKey || startsComment || isInFlow && isFlowIndicator(b) {
			break
		}
	}
	return end
}

// measureBlockScalar returns the length of the literal or folded string at the start of text, without the last line break.
// Its first line with content determines its indentation, which exceeds that of the line on which it starts.
func measureBlockScalar(text []byte, parentIndent int) int {
	end := measureLine(text)
	minIndent := parentIndent + 1
	for isFirst := true; end < len(text); {
		line := text[end+1:]
		line = line[:measureLine(line)]
		if indent := measureIndent(line); indent < len(line) {
			if indent < minIndent {
				break
			}
			if isFirst {
				minIndent = indent
				isFirst = false
			}
		}
		end += 1 + len(line)
	}
	return end
}
