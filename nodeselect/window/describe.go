package window

import (
	"fmt"
	"time"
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
		return "the maintenance window is open for at least " + FormatDuration(until.Sub(at))
	case open:
		return fmt.Sprintf("the maintenance window is open until %s, for %s", formatTime(until), FormatDuration(until.Sub(at)))
	}
	next := ws.NextOpening(at)
	if next.IsZero() {
		return fmt.Sprintf("no maintenance window will open: the current time on this node is %s", formatTime(at))
	}
	return fmt.Sprintf("the maintenance window opens at %s, in %s", formatTime(next), FormatDuration(next.Sub(at)))
}

func formatTime(at time.Time) string { return at.Format("2006-01-02 15:04 MST") }

// FormatDuration formats d with at most two units and rounds the smaller one up, such as 3d12h, 4h10m, 12m or 40s.
func FormatDuration(d time.Duration) string {
	seconds := divideRoundingUp(d, time.Second)
	minutes := divideRoundingUp(d, time.Minute)
	hours := divideRoundingUp(d, time.Hour)
	switch {
	case seconds < 60:
		return fmt.Sprintf("%ds", max(seconds, 0))
	case minutes < 60:
		return fmt.Sprintf("%dm", minutes)
	case minutes < 24*60:
		return formatUnits(minutes/60, "h", minutes%60, "m")
	}
	return formatUnits(hours/24, "d", hours%24, "h")
}

func divideRoundingUp(d, unit time.Duration) int { return int((d + unit - 1) / unit) }

func formatUnits(large int, largeUnit string, small int, smallUnit string) string {
	if small == 0 {
		return fmt.Sprintf("%d%s", large, largeUnit)
	}
	return fmt.Sprintf("%d%s%d%s", large, largeUnit, small, smallUnit)
}
