package terminal

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// Writer prints until the first error.
type Writer struct {
	Out io.Writer
	Err error
}

func (w *Writer) Printf(format string, args ...any) {
	if w.Err == nil {
		_, w.Err = fmt.Fprintf(w.Out, format, args...)
	}
}

func IsTerminal(out io.Writer) bool {
	file, ok := out.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
