// Package window evaluates maintenance windows.
//
// A window opens whenever the wall-clock time in its time zone matches its cron expression, and stays open for its
// duration. The duration is elapsed time and is not affected by zone transitions. If a transition skips an opening
// time, the window opens immediately after the transition, so no window is lost. If a transition repeats an opening
// time, the window opens twice. A node may change while any of its windows is open. A node without windows may change
// at any time.
package window

import (
	"cmp"
	"fmt"
	"time"
)

// Window is a maintenance window as written in the fleet file.
type Window struct {
	// Schedule defines when the window opens. It is a five-field cron expression or a descriptor such as @weekly, as
	// parsed by robfig/cron. The syntax matches crontab(5), except that Sunday is always 0, never 7.
	Schedule string `json:"schedule"`
	// Duration is how long the window stays open, in time.ParseDuration format. It must be between MinDuration and
	// MaxDuration.
	Duration string `json:"duration"`
	// TimeZone is an IANA time zone name, such as Europe/Berlin. It defaults to UTC.
	TimeZone string `json:"timeZone,omitempty"`
}

// MinDuration and MaxDuration limit the duration of a window. Schedules have a resolution of one minute, and a period
// longer than a week is not useful as a window.
const (
	MinDuration = time.Minute
	MaxDuration = 7 * 24 * time.Hour
)

// String formats the window, such as `"0 2 * * 6" for 4h in Europe/Berlin`.
func (w Window) String() string {
	return fmt.Sprintf("%q for %s in %s", w.Schedule, w.Duration, cmp.Or(w.TimeZone, "UTC"))
}

// Validate returns all problems with the window. The error is of type strictyaml.Problems, with the fields schedule,
// duration and timeZone.
func (w Window) Validate() error {
	_, problems := w.parse()
	return problems.Err()
}

// Windows holds the maintenance windows of one node. The zero value has no windows.
type Windows struct {
	windows []parsedWindow
	written []Window
}

// New parses the windows of one node. The error identifies the invalid window and wraps strictyaml.Problems.
func New(windows ...Window) (Windows, error) {
	var ws Windows
	for _, w := range windows {
		parsed, problems := w.parse()
		if len(problems) > 0 {
			return Windows{}, fmt.Errorf("maintenance window %s: %w", w, problems)
		}
		ws.windows = append(ws.windows, parsed)
		ws.written = append(ws.written, w)
	}
	return ws, nil
}

// List returns the arguments of New. The caller must not modify them.
func (ws Windows) List() []Window { return ws.written }

// HasWindows reports whether any window is configured.
func (ws Windows) HasWindows() bool { return len(ws.windows) > 0 }

// Horizon limits how far ahead OpenUntil follows overlapping or adjacent windows.
const Horizon = 7 * 24 * time.Hour

// OpenUntil reports whether the node may change at the given time, and until when. For overlapping or adjacent windows,
// until is the end of the last one, in that window's time zone. If until is at least Horizon away, the actual end may
// be later. Without windows, open is always true and until is zero.
func (ws Windows) OpenUntil(at time.Time) (until time.Time, open bool) {
	if !ws.HasWindows() {
		return time.Time{}, true
	}
	until, open = ws.latestClose(at)
	for open && until.Sub(at) < Horizon {
		further, more := ws.latestClose(until)
		if !more {
			break
		}
		until = further
	}
	return until, open
}

// latestClose returns the latest closing time among the windows that are open at the given time.
func (ws Windows) latestClose(at time.Time) (until time.Time, open bool) {
	if !isSupportedTime(at) {
		return time.Time{}, false
	}
	for _, w := range ws.windows {
		opened, ok := w.lastOpening(at.Add(-w.duration), at)
		if closes := opened.Add(w.duration); ok && closes.After(until) {
			until = closes
			open = true
		}
	}
	return until, open
}

// NextOpening returns the first time after at when a window opens, in that window's time zone, even if another window
// is already open. It returns the zero time if no window will open.
func (ws Windows) NextOpening(at time.Time) time.Time {
	var next time.Time
	if !isSupportedTime(at) {
		return next
	}
	for _, w := range ws.windows {
		if opens, ok := w.nextOpening(at, at.Add(maxScheduleGap)); ok && (next.IsZero() || opens.Before(next)) {
			next = opens
		}
	}
	return next
}

// maxScheduleGap is the longest possible time between two openings: February 29, 2096 is followed by eight years
// without a leap day.
const maxScheduleGap = (8*366 + 1) * 24 * time.Hour

// isSupportedTime reports whether at is in the range of years in which the arithmetic cannot overflow. No window opens
// outside that range.
func isSupportedTime(at time.Time) bool { return at.Year() >= 1970 && at.Year() <= 9999 }
