package terminal

import (
	"fmt"
	"io"
	"time"
)

const (
	// meterDelay is how long an operation must run before its progress is shown.
	meterDelay = time.Second
	// meterInterval is the minimum time between two updates of the progress line.
	meterInterval = 200 * time.Millisecond
)

// Meter shows the progress of a long operation on a single terminal line.
type Meter struct {
	// out is nil if the output is not a terminal.
	out io.Writer
	// format takes the completed and total counts, as in "checked %d of %d nodes".
	format     string
	done       int
	total      int
	nextUpdate time.Time
	visible    bool
}

// NewMeter returns a Meter that writes to out. The Meter prints nothing if out is not a terminal.
func NewMeter(out io.Writer, format string, total int) *Meter {
	if !IsTerminal(out) {
		out = nil
	}
	return &Meter{out: out, format: format, total: total, nextUpdate: time.Now().Add(meterDelay)}
}

// Step increments the completed count.
func (m *Meter) Step() { m.Set(m.done+1, m.total) }

// Set sets the completed and total counts.
func (m *Meter) Set(done, total int) {
	m.done = done
	m.total = total
	if m.out == nil || time.Now().Before(m.nextUpdate) {
		return
	}
	m.nextUpdate = time.Now().Add(meterInterval)
	m.visible = true
	fmt.Fprintf(m.out, "\r"+m.format, m.done, m.total) //nolint:errcheck // Progress output is best effort.
}

// Clear erases the progress line.
func (m *Meter) Clear() {
	if m.visible {
		fmt.Fprint(m.out, "\r\x1b[K") //nolint:errcheck // Progress output is best effort.
	}
}
