package terminal

import (
	"fmt"
	"io"
	"time"
)

// Meter shows the progress of long work on one line of a terminal, and removes that line at the end.
type Meter struct {
	out   io.Writer // nil: nobody watches
	form  string    // "checked %d of %d nodes"
	done  int
	total int
	next  time.Time // when the line is written again
	shown bool
}

// Work that takes less than meterFirst needs no line; meterEvery is how often it is written.
const (
	meterFirst = time.Second
	meterEvery = 200 * time.Millisecond
)

func NewMeter(out io.Writer, form string, total int) *Meter {
	if !IsTerminal(out) {
		out = nil
	}
	return &Meter{out: out, form: form, total: total, next: time.Now().Add(meterFirst)}
}

func (m *Meter) Step() { m.Set(m.done+1, m.total) }

// Set is Step for a caller with a counter of its own.
func (m *Meter) Set(done, total int) {
	m.done, m.total = done, total
	if m.out == nil || time.Now().Before(m.next) {
		return
	}
	m.next, m.shown = time.Now().Add(meterEvery), true
	fmt.Fprintf(m.out, "\r"+m.form, m.done, m.total) //nolint:errcheck // a terminal that is gone reads no progress
}

func (m *Meter) Clear() {
	if m.shown {
		fmt.Fprint(m.out, "\r\x1b[K") //nolint:errcheck // as above
	}
}

// Plural is a number with its noun: "1 node", "2 nodes", "no nodes".
func Plural(n int, noun string) string {
	switch n {
	case 0:
		return "no " + noun + "s"
	case 1:
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
