// Package terminal writes for people: rows, tables, colours and progress, as wide as their terminal.
package terminal

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// The column of a sheet's text, and the most lines of a row.
const (
	sheetIndent = 13
	sheetLines  = 8
)

// Sheet has rows of a name and a text. On a terminal the text is wrapped at words, so that the names stay a column.
type Sheet struct {
	Writer
	Width int    // of a line; 0: as long as it is
	Whole string // the command that prints all of a text
}

// NewSheet returns a Sheet for a terminal of this width.
func NewSheet(out io.Writer, width int, whole string) *Sheet {
	return &Sheet{Writer{Out: out}, width, whole}
}

// Fitted returns a function that prints as wide as its output's terminal.
func Fitted(show func(width int, out io.Writer) error) func(io.Writer) error {
	return func(out io.Writer) error {
		width, _ := SizeOf(out)
		return show(width, out)
	}
}

// SizeOf returns the size of a terminal. It is zero for other outputs, and for a terminal that is too narrow to wrap
// lines.
func SizeOf(out io.Writer) (width, height int) {
	if file, ok := out.(*os.File); ok {
		if width, height, err := term.GetSize(int(file.Fd())); err == nil && width >= 40 {
			return width, height
		}
	}
	return 0, 0
}

func (s *Sheet) Row(name, text string) {
	s.Painted(name, text, func(line string) string { return line })
}

// Painted writes a row with coloured lines, or nothing if there is no text.
func (s *Sheet) Painted(name, text string, colour func(string) string) {
	if text == "" {
		return
	}
	if name != "" {
		name += ":"
	}
	for _, line := range s.lines(text) {
		s.Printf("%-*s%s\n", sheetIndent, name, colour(line))
		name = ""
	}
}

// lines wraps a text. If it is too long, the middle is left out, since the end says what to do.
func (s *Sheet) lines(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \t\r\n"); line != "" {
			lines = append(lines, Wrap(line, s.Width-sheetIndent)...)
		}
	}
	if more := len(lines) - sheetLines; more > 1 {
		const half = sheetLines / 2
		lines = slices.Concat(lines[:half], []string{fmt.Sprintf("… %d more lines: %s", more, s.Whole)}, lines[len(lines)-half:])
	}
	return lines
}

// Quoted commands, and entries to be copied into a fleet file: neither works if it is wrapped.
var (
	quoted = regexp.MustCompile("`[^`]+`")
	Copied = regexp.MustCompile(`^(overrides:|- guard: |  of: |perch rollback --override )`)
)

// Wrap breaks a line at blanks into parts of this width, if its words allow that. A command counts as one word.
func Wrap(line string, width int) []string {
	if width <= 0 || Copied.MatchString(line) {
		return []string{line}
	}
	const blank = "\u00a0"
	line = quoted.ReplaceAllStringFunc(line, func(command string) string {
		if utf8.RuneCountInString(command) > width {
			return command
		}
		return strings.ReplaceAll(command, " ", blank)
	})
	lines := broken(line, width)
	for i := range lines {
		lines[i] = strings.ReplaceAll(lines[i], blank, " ")
	}
	return lines
}

func broken(line string, width int) (lines []string) {
	for utf8.RuneCountInString(line) > width {
		at, before := 0, 0 // the last blank that fits, or else the first one; the characters before a blank
		for i, character := range line {
			if character == ' ' && strings.TrimSpace(line[:i]) != "" && (at == 0 || before <= width) {
				at = i
			}
			before++
		}
		if at == 0 {
			break // one long word
		}
		lines = append(lines, strings.TrimRight(line[:at], " "))
		line = strings.TrimLeft(line[at:], " ")
	}
	return append(lines, line)
}

// colours are what paint writes.
var colours = regexp.MustCompile("\x1b\\[[0-9]+m")

// TopOf returns the part of a text that a terminal shows at once, and the command that prints all of it. The most important lines come
// first, and would scroll away.
func TopOf(text string, width, height int, whole string) string {
	lines := strings.SplitAfter(strings.TrimSuffix(text, "\n"), "\n")
	rows := make([]int, len(lines)+1) // of the lines before, which take more than one row if they are wider than the terminal
	for i, line := range lines {
		rows[i+1] = rows[i] + 1
		if long := utf8.RuneCountInString(colours.ReplaceAllString(strings.TrimSuffix(line, "\n"), "")); width > 0 && long > width {
			rows[i+1] += (long - 1) / width
		}
	}
	if height <= 0 || rows[len(lines)] < height { // the cursor takes a row
		return text
	}
	fits := max(1, sort.SearchInts(rows, height-1)-1)
	return strings.Join(lines[:fits], "") + fmt.Sprintf("… %d more lines: %s\n", len(lines)-fits, whole)
}

// Reason is why something is so, and of whom.
type Reason struct{ Who, Why string }

// Once returns each reason once, with the first whom it is about and how many more there are.
func Once(all []Reason) []string {
	var texts []string
	about := map[string][]string{}
	for _, r := range all {
		if r.Why != "" && about[r.Why] == nil {
			texts = append(texts, r.Why)
		}
		about[r.Why] = append(about[r.Why], r.Who)
	}
	for i, text := range texts {
		who := about[text][0]
		if more := len(about[text]) - 1; more > 0 {
			who = fmt.Sprintf("%s and %d more", who, more)
		}
		if !strings.HasPrefix(text, "pod "+who) {
			texts[i] = who + ": " + text
		}
	}
	return texts
}
