package attack

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"
)

// line is what a row came to.
type line struct {
	name, outcome string
	reasons       []string
	took          time.Duration
	worked        time.Duration // of a processor
	peak          int           // MiB
	text          string
}

// table is what the rows came to, for a person to read.
type table struct {
	mutex sync.Mutex
	lines []line
}

func (all *table) add(l *line) {
	all.mutex.Lock()
	defer all.mutex.Unlock()
	all.lines = append(all.lines, *l)
}

func (all *table) print(t *testing.T) {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%-58s %-10s %-22s %6s %6s %5s  %s\n", "name", "outcome", "reason", "s", "CPU s", "MiB", "text")
	for _, l := range all.lines {
		text := strings.Join(strings.Fields(l.text), " ")
		fmt.Fprintf(&b, "%s %-10s %-22s %6.1f %6.1f %5d  %s\n", padded(l.name, 58), l.outcome, strings.Join(l.reasons, ","), l.took.Seconds(), l.worked.Seconds(), l.peak, cut(text, 120))
	}
	t.Log(b.String())
}

func padded(s string, n int) string {
	return s + strings.Repeat(" ", max(0, n-utf8.RuneCountInString(s)))
}

func cut(s string, n int) string {
	if r := []rune(s); len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return s
}
