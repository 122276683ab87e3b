package terminal

import (
	"io"
	"os"
	"regexp"
	"strings"
)

// Colorizer adds ANSI colors to text if it is true. Output must never rely on color alone to convey information.
type Colorizer bool

// NewColorizer returns a Colorizer that is enabled if out is a terminal, unless NO_COLOR (https://no-color.org) is set
// or TERM is "dumb".
func NewColorizer(out io.Writer) Colorizer {
	isDisabled := os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb"
	return Colorizer(IsTerminal(out) && !isDisabled)
}

// ColorFunc applies a color to text.
type ColorFunc func(text string) string

// NoColor is a ColorFunc that returns text unchanged.
func NoColor(text string) string { return text }

func (c Colorizer) colorize(code, text string) string {
	if !c {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Red returns text in red.
func (c Colorizer) Red(text string) string { return c.colorize("31", text) }

// Green returns text in green.
func (c Colorizer) Green(text string) string { return c.colorize("32", text) }

// Yellow returns text in yellow.
func (c Colorizer) Yellow(text string) string { return c.colorize("33", text) }

// ColorizeReadiness colors a cell of a READY column according to its value.
func (c Colorizer) ColorizeReadiness(cell string) string {
	switch strings.TrimSpace(cell) {
	case "yes":
		return c.Green(cell)
	case "no":
		return c.Red(cell)
	default:
		return c.Yellow(cell)
	}
}

var (
	addedLinePattern   = regexp.MustCompile(`(?m)^\+.*`)
	removedLinePattern = regexp.MustCompile(`(?m)^-.*`)
)

// ColorizeDiff colors the added and removed lines of a unified diff.
func (c Colorizer) ColorizeDiff(diff string) string {
	diff = addedLinePattern.ReplaceAllStringFunc(diff, c.Green)
	return removedLinePattern.ReplaceAllStringFunc(diff, c.Red)
}
