package terminal

import (
	"fmt"
	"regexp"
	"sort"
	"strings"
	"unicode/utf8"
)

var (
	// commandPattern matches a command in backticks. A command cannot be copied if it is wrapped.
	commandPattern = regexp.MustCompile("`[^`]+`")
	// overridePattern matches the lines of an override, which users copy into a fleet file or a shell.
	overridePattern = regexp.MustCompile(`^(overrides:|- guard: |  of: |perch rollback --override )`)
	// colorPattern matches the escape sequences that a Colorizer adds.
	colorPattern = regexp.MustCompile("\x1b\\[[0-9]+m")
)

// IsVerbatim reports whether users need to copy line as a whole, in which case it is never wrapped.
func IsVerbatim(line string) bool { return overridePattern.MatchString(line) }

// Wrap breaks line at spaces into lines of at most width characters. It does not split words, or commands in backticks,
// whose first part alone could have another effect. A width of zero or less disables wrapping.
func Wrap(line string, width int) []string {
	if width <= 0 || IsVerbatim(line) {
		return []string{line}
	}
	const noBreakSpace = "\u00a0"
	line = commandPattern.ReplaceAllStringFunc(line, func(command string) string {
		return strings.ReplaceAll(command, " ", noBreakSpace)
	})
	lines := breakAtSpaces(line, width)
	for i := range lines {
		lines[i] = strings.ReplaceAll(lines[i], noBreakSpace, " ")
	}
	return lines
}

func breakAtSpaces(line string, width int) (lines []string) {
	for utf8.RuneCountInString(line) > width {
		offset := findLineBreak(line, width)
		if offset == 0 {
			break
		}
		lines = append(lines, strings.TrimRight(line[:offset], " "))
		line = strings.TrimLeft(line[offset:], " ")
	}
	return append(lines, line)
}

// findLineBreak returns the byte offset of the last space within width, or of the first space if none is within width.
// It ignores indentation, and returns 0 if the line is a single word.
func findLineBreak(line string, width int) int {
	offset, column := 0, 0
	for i, r := range line {
		isBreakable := r == ' ' && strings.TrimSpace(line[:i]) != ""
		if isBreakable && (offset == 0 || column <= width) {
			offset = i
		}
		column++
	}
	return offset
}

// TruncateToScreen truncates text to fit a terminal of the given size, so that the first and most important lines do
// not scroll away. It replaces the omitted lines with a reference to fullOutputCommand.
func TruncateToScreen(text string, width, height int, fullOutputCommand string) string {
	lines := strings.SplitAfter(strings.TrimSuffix(text, "\n"), "\n")
	// rows[i] is the number of terminal rows that the first i lines occupy. A long line occupies several.
	rows := make([]int, len(lines)+1)
	for i, line := range lines {
		rows[i+1] = rows[i] + 1
		length := utf8.RuneCountInString(colorPattern.ReplaceAllString(strings.TrimSuffix(line, "\n"), ""))
		if width > 0 && length > width {
			rows[i+1] += (length - 1) / width
		}
	}
	// One row must remain free for the cursor.
	if height <= 0 || rows[len(lines)] < height {
		return text
	}
	visible := max(1, sort.SearchInts(rows, height-1)-1)
	return strings.Join(lines[:visible], "") + fmt.Sprintf("… %d more lines: %s\n", len(lines)-visible, fullOutputCommand)
}
