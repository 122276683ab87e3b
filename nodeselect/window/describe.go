package window

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"
)

// Describe returns a human-readable status at the given time, with times in the window's time zone:
//
//	the maintenance window opens at 2026-11-28 02:00 CET, in 3d12h
//	the maintenance window is open until 2026-11-28 06:00 CET, for 20m
//	no maintenance window is configured: changes are allowed at any time
func (ws Windows) Describe(at time.Time) string {
	if !ws.HasWindows() {
		return "no maintenance window is configured: changes are allowed at any time"
	}
	until, open := ws.OpenUntil(at)
	switch {
	case open && until.Sub(at) >= Horizon:
		return "the maintenance window is open for at least " + duration.HumanDuration(until.Sub(at))
	case open:
		return fmt.Sprintf("the maintenance window is open until %s, for %s", formatTime(until), duration.HumanDuration(until.Sub(at)))
	}
	next := ws.NextOpening(at)
	if next.IsZero() {
		return fmt.Sprintf("no maintenance window will open: the current time on this node is %s", formatTime(at))
	}
	return fmt.Sprintf("the maintenance window opens at %s, in %s", formatTime(next), duration.HumanDuration(next.Sub(at)))
}

func formatTime(at time.Time) string { return at.Format("2006-01-02 15:04 MST") }
