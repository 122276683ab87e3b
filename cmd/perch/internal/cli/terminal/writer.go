// Package terminal formats fields, tables, colors and progress to fit the user's terminal.
package terminal

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// ClearScreen is the escape sequence that moves the cursor to the top left and clears the terminal.
const ClearScreen = "\x1b[H\x1b[2J"

// minWidth is the width of the narrowest terminal for which output is wrapped.
const minWidth = 40

// Writer records the first write error and skips all later writes.
type Writer struct {
	Out io.Writer
	Err error
}

// Printf writes formatted text unless an earlier write has failed.
func (w *Writer) Printf(format string, args ...any) {
	if w.Err == nil {
		_, w.Err = fmt.Fprintf(w.Out, format, args...)
	}
}

// Filter rewrites the text of each write. It counts as a terminal if Out does.
type Filter struct {
	Out     io.Writer
	Rewrite func(text string) string
}

func (f Filter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(f.Out, f.Rewrite(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// findFile returns the file to which out writes, if there is one.
func findFile(out io.Writer) (*os.File, bool) {
	if filter, ok := out.(Filter); ok {
		return findFile(filter.Out)
	}
	file, ok := out.(*os.File)
	return file, ok
}

// IsTerminal reports whether out is a terminal.
func IsTerminal(out io.Writer) bool {
	file, ok := findFile(out)
	return ok && term.IsTerminal(int(file.Fd()))
}

// GetSize returns the size of the terminal. It returns zeros if out is not a terminal or is too narrow for wrapping.
func GetSize(out io.Writer) (width, height int) {
	if file, ok := findFile(out); ok {
		if width, height, err := term.GetSize(int(file.Fd())); err == nil && width >= minWidth {
			return width, height
		}
	}
	return 0, 0
}

// WithWidth returns a function that calls printText with the terminal width of its output.
func WithWidth(printText func(width int, out io.Writer) error) func(io.Writer) error {
	return func(out io.Writer) error {
		width, _ := GetSize(out)
		return printText(width, out)
	}
}
