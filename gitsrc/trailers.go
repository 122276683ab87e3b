package gitsrc

import (
	"regexp"
	"slices"
	"strings"
)

// maxTrailerMessageBytes is the size of the largest message that is searched for trailers. Handwritten messages are
// always shorter.
const maxTrailerMessageBytes = 64 << 10

// isUrgent reports whether a commit message has the trailer "Priority: now".
func isUrgent(message string) bool { return hasTrailer(message, "Priority", "now") }

// hasTrailer reports whether a commit message has a trailer, ignoring case.
func hasTrailer(message, key, value string) bool {
	return slices.ContainsFunc(findTrailerValues(message, key), func(found string) bool { return strings.EqualFold(found, value) })
}

// findTrailerValues returns the values of the trailers with a key, ignoring its case. It finds trailers in the same way as
// `git log --format='%(trailers)'`. They must be in the last paragraph, which must not be the first. That paragraph must
// either consist only of trailers, or contain a Git-generated line and at least 25% trailers.
func findTrailerValues(message, wantedKey string) (values []string) {
	// Git truncates the message at the first NUL byte.
	message, _, _ = strings.Cut(message, "\x00")
	if len(message) > maxTrailerMessageBytes {
		return nil
	}
	var key, value string
	for _, line := range append(findTrailerBlock(message), "end") {
		if isWhitespace(line[0]) && key != "" {
			// The line continues the value of the previous trailer.
			value += " " + line
			continue
		}
		if strings.EqualFold(key, wantedKey) {
			values = append(values, strings.Trim(value, whitespace))
		}
		key, value = parseTrailer(line)
	}
	return values
}

// findTrailerBlock returns the lines of the last paragraph if it is a trailer block. It mirrors
// find_trailer_block_start in Git's trailer.c, using the default comment character.
func findTrailerBlock(message string) []string {
	lines := splitMessageLines(message)
	// Lines are collected in reverse order.
	var block []string
	var trailers, nonTrailers, continuations int
	var hasGitTrailer bool
	for i := len(lines) - 1; i >= 0; i-- {
		line := lines[i]
		switch key, _ := parseTrailer(line); {
		case isComment(line):
			nonTrailers += continuations
			continuations = 0
			continue
		case isBlank(line) && block == nil:
			continue
		case isBlank(line):
			nonTrailers += continuations
			hasOnlyTrailers := trailers > 0 && nonTrailers == 0
			hasEnoughTrailers := hasGitTrailer && trailers*3 >= nonTrailers
			if hasOnlyTrailers || hasEnoughTrailers {
				slices.Reverse(block)
				return block
			}
			return nil
		case strings.HasPrefix(line, "Signed-off-by: ") || strings.HasPrefix(line, "(cherry picked from commit "):
			trailers++
			continuations = 0
			hasGitTrailer = true
		case key != "":
			trailers++
			continuations = 0
		case isWhitespace(line[0]):
			continuations++
		default:
			nonTrailers += continuations + 1
			continuations = 0
		}
		block = append(block, line)
	}
	// The message has only one paragraph, which is the title.
	return nil
}

// scissorsLine marks the point below which Git ignores a commit message.
const scissorsLine = "# ------------------------ >8 ------------------------\n"

// splitMessageLines returns the lines of a message without leading blank lines and without the text below the scissors
// line.
func splitMessageLines(message string) []string {
	// Prepend a newline so that a scissors line at the very start also matches.
	message, _, _ = strings.Cut("\n"+message, "\n"+scissorsLine)
	lines := strings.Split(message, "\n")
	for len(lines) > 0 && isBlank(lines[0]) {
		lines = lines[1:]
	}
	return lines
}

var trailerPattern = regexp.MustCompile(`(?s)^([A-Za-z0-9-]+)[ \t]*:(.*)$`)

// parseTrailer splits a "Key: value" line. It returns an empty key if the line is not a trailer. Whitespace is allowed
// between the key and the colon.
func parseTrailer(line string) (key, value string) {
	if parts := trailerPattern.FindStringSubmatch(line); parts != nil {
		return parts[1], parts[2]
	}
	return "", ""
}

// whitespace is the set of characters that Git's isspace accepts.
const whitespace = " \t\r\n"

func isWhitespace(c byte) bool   { return strings.IndexByte(whitespace, c) >= 0 }
func isBlank(line string) bool   { return strings.Trim(line, whitespace) == "" }
func isComment(line string) bool { return strings.HasPrefix(line, "#") }
