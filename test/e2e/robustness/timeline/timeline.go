// Package timeline collects the events of a robustness run, so that a failure can be read as one story.
package timeline

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// Source is the column that says where an event comes from.
type Source string

// These are the sources of events.
const (
	Job      Source = "job"
	Fault    Source = "fault"
	Manifest Source = "manifest"
	Runtime  Source = "runtime"
	Client   Source = "client"
	Verdict  Source = "verdict"
	Agent    Source = "agent"
	CPU      Source = "cpu"
)

// maxEventBytes keeps the output of a failed command from hiding the other events.
const maxEventBytes = 400

// Timeline is a list of events. Its zero value is ready for concurrent use.
type Timeline struct {
	// Follower, if not nil, gets each event when it is added.
	Follower io.Writer

	mutex  sync.Mutex
	events []event
}

type event struct {
	time   time.Time
	source Source
	text   string
}

func (e event) String() string {
	return fmt.Sprintf("%s %-8s %s\n", e.time.Format("15:04:05.0"), e.source, e.text)
}

// Add records an event that happens now.
func (t *Timeline) Add(source Source, format string, args ...any) {
	t.AddAt(time.Now(), source, format, args...)
}

// AddAt records an event that has happened at the given time.
func (t *Timeline) AddAt(at time.Time, source Source, format string, args ...any) {
	text := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")
	if len(text) > maxEventBytes {
		text = strings.ToValidUTF8(text[:maxEventBytes], "") + "…"
	}
	e := event{time: at, source: source, text: text}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.events = append(t.events, e)
	if t.Follower != nil {
		fmt.Fprint(t.Follower, e)
	}
}

// Format returns one line for each event since a time, in the order in which they happened.
func (t *Timeline) Format(since time.Time) string {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	slices.SortStableFunc(t.events, func(a, b event) int { return a.time.Compare(b.time) })
	var text strings.Builder
	for _, e := range t.events {
		if !e.time.Before(since) {
			text.WriteString(e.String())
		}
	}
	return text.String()
}
