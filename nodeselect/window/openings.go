package window

import (
	"slices"
	"sort"
	"time"
)

// parsedWindow is the parsed form of a Window.
type parsedWindow struct {
	schedule schedule
	duration time.Duration
	zone     *time.Location
}

// lastOpening returns the last time in (since, at] at which the window opens.
func (w parsedWindow) lastOpening(since, at time.Time) (time.Time, bool) {
	since = since.Add(1)
	for !at.Before(since) {
		period := w.periodAt(at)
		if wall, ok := w.schedule.lastMatch(period.toWallClock(maxTime(period.from, since)), period.toWallClock(at.Add(1))); ok {
			return period.toInstant(wall), true
		}
		if !period.from.Before(since) && w.hasSkippedOpening(period) {
			return period.from.In(w.zone), true
		}
		at = period.from.Add(-1)
	}
	return time.Time{}, false
}

// nextOpening returns the first time in (at, limit) at which the window opens.
func (w parsedWindow) nextOpening(at, limit time.Time) (time.Time, bool) {
	for at = at.Add(1); at.Before(limit); {
		period := w.periodAt(at)
		if period.from.Equal(at) && w.hasSkippedOpening(period) {
			return period.from.In(w.zone), true
		}
		if wall, ok := w.schedule.firstMatch(period.toWallClock(at), period.toWallClock(period.to)); ok {
			return period.toInstant(wall), true
		}
		at = period.to
	}
	return time.Time{}, false
}

// offsetPeriod is a part of a UTC day during which a zone's offset is constant.
type offsetPeriod struct {
	// The period includes from and excludes to.
	from, to time.Time
	zone     *time.Location
	// offset is the zone's offset from UTC.
	offset time.Duration
}

// periodAt returns the period that contains at. It relies only on offset lookups and assumes at most one transition per
// day. Time.ZoneBounds would return longer periods, but it is wrong on December 31 of a leap year that the time zone
// database does not list (the end is then in the past), and for years that predate the rule for unlisted years.
func (w parsedWindow) periodAt(at time.Time) offsetPeriod {
	w.schedule.recordLookup()
	from := at.UTC().Truncate(day)
	period := offsetPeriod{from: from, to: from.Add(day), zone: w.zone, offset: w.offsetAt(at.Unix())}
	if w.offsetAt(from.Unix()) != period.offset {
		period.from = w.findTransition(from.Unix(), at.Unix())
	} else if last := period.to.Unix() - 1; w.offsetAt(last) != period.offset {
		period.to = w.findTransition(at.Unix(), last)
	}
	return period
}

// findTransition returns the time of the zone transition between two Unix times that have different offsets.
func (w parsedWindow) findTransition(from, to int64) time.Time {
	finalOffset := w.offsetAt(to)
	seconds := sort.Search(int(to-from), func(i int) bool { return w.offsetAt(from+int64(i)) == finalOffset })
	return time.Unix(from+int64(seconds), 0)
}

// offsetAt returns the zone's offset from UTC at a Unix time.
func (w parsedWindow) offsetAt(unixTime int64) time.Duration {
	_, seconds := time.Unix(unixTime, 0).In(w.zone).Zone()
	return time.Duration(seconds) * time.Second
}

// toWallClock converts an instant to wall-clock time, represented in UTC.
func (p offsetPeriod) toWallClock(at time.Time) time.Time { return at.UTC().Add(p.offset) }

// toInstant is the inverse of toWallClock.
func (p offsetPeriod) toInstant(wall time.Time) time.Time { return wall.Add(-p.offset).In(p.zone) }

// hasSkippedOpening reports whether the period starts with a forward transition that skips a scheduled opening.
func (w parsedWindow) hasSkippedOpening(period offsetPeriod) bool {
	before := offsetPeriod{offset: w.offsetAt(period.from.Unix() - 1)}
	if before.offset >= period.offset {
		return false
	}
	_, ok := w.schedule.firstMatch(before.toWallClock(period.from), period.toWallClock(period.from))
	return ok
}

func maxTime(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
