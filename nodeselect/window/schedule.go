package window

import (
	"math/bits"
	"time"

	"github.com/robfig/cron/v3"
)

// schedule is the set of minutes that a cron expression matches, on a calendar in which every day has 24 hours. Times
// on that calendar are wall-clock times represented in UTC.
//
// The cron library's Next method is not used. It only searches forward, and it misses openings in a skipped hour and
// around half-hour zone transitions.
type schedule struct {
	// In each of these sets, bit n is set if the value n matches.
	minute, hour, dom, month, dow uint64
	// requiresBothDays is true if the day of the month and the day of the week must both match. Otherwise one is
	// enough.
	requiresBothDays bool

	// onLookup is called for each day and zone offset lookup, so that tests can measure the work. It is nil outside
	// tests.
	onLookup func()
}

// starBit is the bit that the cron library sets for a field that contains an asterisk.
const starBit = 1 << 63

func newSchedule(s *cron.SpecSchedule) schedule {
	return schedule{
		minute: s.Minute &^ starBit, hour: s.Hour &^ starBit, dom: s.Dom &^ starBit, month: s.Month &^ starBit, dow: s.Dow &^ starBit,
		requiresBothDays: (s.Dom|s.Dow)&starBit != 0,
	}
}

const (
	day             = 24 * time.Hour
	lastMinuteOfDay = 24*60 - 1
)

// firstMatch returns the first matching minute in [from, to).
func (s schedule) firstMatch(from, to time.Time) (time.Time, bool) {
	if truncated := from.Truncate(time.Minute); truncated.Before(from) {
		from = truncated.Add(time.Minute)
	}
	midnight := from.Truncate(day)
	minMinute := int(from.Sub(midnight) / time.Minute)
	for ; midnight.Before(to); midnight, minMinute = midnight.Add(day), 0 {
		if m, ok := s.nextMinute(minMinute); ok && s.matchesDay(midnight) {
			found := midnight.Add(time.Duration(m) * time.Minute)
			return found, found.Before(to)
		}
	}
	return time.Time{}, false
}

// lastMatch returns the last matching minute in [from, to).
func (s schedule) lastMatch(from, to time.Time) (time.Time, bool) {
	to = to.Add(-1).Truncate(time.Minute)
	midnight := to.Truncate(day)
	maxMinute := int(to.Sub(midnight) / time.Minute)
	for ; midnight.Add(day).After(from); midnight, maxMinute = midnight.Add(-day), lastMinuteOfDay {
		if m, ok := s.previousMinute(maxMinute); ok && s.matchesDay(midnight) {
			found := midnight.Add(time.Duration(m) * time.Minute)
			return found, !found.Before(from)
		}
	}
	return time.Time{}, false
}

func (s schedule) matchesDay(midnight time.Time) bool {
	s.recordLookup()
	_, month, date := midnight.Date()
	dom, dow := hasBit(s.dom, date), hasBit(s.dow, int(midnight.Weekday()))
	if !hasBit(s.month, int(month)) {
		return false
	}
	if s.requiresBothDays {
		return dom && dow
	}
	return dom || dow
}

func (s schedule) recordLookup() {
	if s.onLookup != nil {
		s.onLookup()
	}
}

func hasBit(set uint64, n int) bool { return set>>n&1 != 0 }

// nextMinute returns the first matching minute of the day at or after the given one.
func (s schedule) nextMinute(minute int) (int, bool) {
	h, m := minute/60, minute%60
	if rest := s.minute >> m << m; hasBit(s.hour, h) && rest != 0 {
		return h*60 + bits.TrailingZeros64(rest), true
	}
	if later := s.hour >> (h + 1) << (h + 1); later != 0 && s.minute != 0 {
		return bits.TrailingZeros64(later)*60 + bits.TrailingZeros64(s.minute), true
	}
	return 0, false
}

// previousMinute returns the last matching minute of the day at or before the given one.
func (s schedule) previousMinute(minute int) (int, bool) {
	h, m := minute/60, minute%60
	if rest := s.minute & (1<<(m+1) - 1); hasBit(s.hour, h) && rest != 0 {
		return h*60 + bits.Len64(rest) - 1, true
	}
	if earlier := s.hour & (1<<h - 1); earlier != 0 && s.minute != 0 {
		return (bits.Len64(earlier)-1)*60 + bits.Len64(s.minute) - 1, true
	}
	return 0, false
}
