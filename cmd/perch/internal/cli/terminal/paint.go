package terminal

import (
	"io"
	"os"
	"regexp"
	"strings"
)

// Paint colours words on a terminal, unless NO_COLOR (https://no-color.org) is set or the terminal is dumb. Words say the same
// without their colour.
type Paint bool

func NewPaint(out io.Writer) Paint {
	return Paint(IsTerminal(out) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb")
}

func (p Paint) with(code, text string) string {
	if !p {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

func (p Paint) Red(text string) string    { return p.with("31", text) }
func (p Paint) Green(text string) string  { return p.with("32", text) }
func (p Paint) Yellow(text string) string { return p.with("33", text) }

// Ready colours whether a Pod is ready.
func (p Paint) Ready(cell string) string {
	switch strings.TrimSpace(cell) {
	case "yes":
		return p.Green(cell)
	case "no":
		return p.Red(cell)
	default:
		return p.Yellow(cell)
	}
}

var added, removed = regexp.MustCompile(`(?m)^\+.*`), regexp.MustCompile(`(?m)^-.*`)

// Diff colours the lines of a unified diff.
func (p Paint) Diff(text string) string {
	return removed.ReplaceAllStringFunc(added.ReplaceAllStringFunc(text, p.Green), p.Red)
}
