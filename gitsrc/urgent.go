package gitsrc

import (
	"regexp"
	"slices"
	"strings"
)

// maxTrailers is up to which length, in bytes, a message is searched for trailers. Nobody writes a longer one by hand.
const maxTrailers = 64 << 10

// urgent says whether a commit's message has the trailer "Priority: now", upper or lower case, in the place where git sees
// trailers (`git log --format='%(trailers)'`): in the last paragraph, which is not the first one and has nothing else in it, or
// in which git itself has written a line and every fourth line at least is a trailer.
func urgent(message string) bool {
	message, _, _ = strings.Cut(message, "\x00") // where git ends it
	if len(message) > maxTrailers {
		return false
	}
	var key, value string
	for _, line := range append(trailerLines(message), "end") {
		if isBlankByte(line[0]) && key != "" { // it goes on with the value of the line before
			value += " " + line
			continue
		}
		if strings.EqualFold(key, "priority") && strings.EqualFold(strings.Trim(value, blanks), "now") {
			return true
		}
		key, value = trailer(line)
	}
	return false
}

// trailerLines returns the lines of the last paragraph, if those are trailers. It is find_trailer_block_start of git's trailer.c,
// with the usual marks of comments.
func trailerLines(message string) []string {
	lines := paragraphs(message)
	var found []string // from the last one up
	trailers, others, folded, byGit := 0, 0, 0, false
	for i := len(lines) - 1; i >= 0; i-- {
		line := lines[i]
		switch key, _ := trailer(line); {
		case isComment(line):
			others, folded = others+folded, 0
			continue
		case isBlank(line) && found == nil:
			continue
		case isBlank(line):
			others += folded
			if trailers > 0 && others == 0 || byGit && trailers*3 >= others {
				slices.Reverse(found)
				return found
			}
			return nil
		case strings.HasPrefix(line, "Signed-off-by: ") || strings.HasPrefix(line, "(cherry picked from commit "):
			trailers, folded, byGit = trailers+1, 0, true
		case key != "":
			trailers, folded = trailers+1, 0
		case isBlankByte(line[0]):
			folded++
		default:
			others, folded = others+folded+1, 0
		}
		found = append(found, line)
	}
	return nil // there is but one paragraph, which is the title
}

// scissors is a line under which git reads nothing.
const scissors = "# ------------------------ >8 ------------------------\n"

// paragraphs returns the lines of a message, without what git leaves out before and after it.
func paragraphs(message string) []string {
	message, _, _ = strings.Cut("\n"+message, "\n"+scissors) // which may be the first line
	lines := strings.Split(message, "\n")
	for len(lines) > 0 && isBlank(lines[0]) {
		lines = lines[1:]
	}
	return lines
}

var trailerLine = regexp.MustCompile(`(?s)^([A-Za-z0-9-]+)[ \t]*:(.*)$`)

// trailer takes a line "Key: value" apart; key is empty where it is none. Blanks may stand between the key and the colon.
func trailer(line string) (key, value string) {
	if parts := trailerLine.FindStringSubmatch(line); parts != nil {
		return parts[1], parts[2]
	}
	return "", ""
}

const blanks = " \t\r\n" // of git's isspace

func isBlankByte(c byte) bool    { return strings.IndexByte(blanks, c) >= 0 }
func isBlank(line string) bool   { return strings.Trim(line, blanks) == "" }
func isComment(line string) bool { return strings.HasPrefix(line, "#") }
