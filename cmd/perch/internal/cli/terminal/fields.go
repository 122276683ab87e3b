package terminal

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	// labelWidth is the width of the label column.
	labelWidth = 13
	// maxFieldLines is the number of lines to which a long value is truncated.
	maxFieldLines = 8
)

// FieldWriter prints labeled values in two columns. It wraps values to the width of the terminal.
type FieldWriter struct {
	Writer
	// Width is the maximum line length. Zero disables wrapping.
	Width int
	// FullOutputCommand is the command that users can run to see truncated values in full.
	FullOutputCommand string
}

// NewFieldWriter returns a FieldWriter for a terminal of the given width.
func NewFieldWriter(out io.Writer, width int, fullOutputCommand string) *FieldWriter {
	return &FieldWriter{Writer: Writer{Out: out}, Width: width, FullOutputCommand: fullOutputCommand}
}

// PrintField prints a labeled value. It prints nothing if the value is empty.
func (w *FieldWriter) PrintField(label, value string) {
	w.PrintColoredField(label, value, NoColor)
}

// PrintColoredField is like PrintField, but applies color to each line of the value.
func (w *FieldWriter) PrintColoredField(label, value string, color ColorFunc) {
	if value == "" {
		return
	}
	if label != "" {
		label += ":"
	}
	for _, line := range w.wrapValue(value) {
		w.Printf("%-*s%s\n", labelWidth, label, color(line))
		label = ""
	}
}

// wrapValue splits value into lines. It omits the middle of a long value, because the end usually contains the advice.
func (w *FieldWriter) wrapValue(value string) []string {
	var lines []string
	for line := range strings.Lines(value) {
		if line = strings.TrimRight(line, " \t\r\n"); line != "" {
			lines = append(lines, Wrap(line, w.Width-labelWidth)...)
		}
	}
	const half = maxFieldLines / 2
	end := len(lines) - half
	if i := slices.IndexFunc(lines, IsVerbatim); i >= 0 { // A part of the overrides would not lift the refusal.
		end = min(end, i)
	}
	if omitted := end - half; omitted > 1 {
		notice := fmt.Sprintf("… %d more lines: %s", omitted, w.FullOutputCommand)
		lines = slices.Concat(lines[:half], []string{notice}, lines[end:])
	}
	return lines
}
