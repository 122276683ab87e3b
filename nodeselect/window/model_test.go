package window_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/nodeselect/window"
)

// model goes through a time minute by minute, looks at a clock on the wall of each window's zone, and notes what is open.
type model struct {
	from   time.Time
	open   []bool // of each minute
	starts []int  // minutes at which a window opens
}

const minutesOfAYear = 365 * 24 * 60

// lookedAhead is long enough for the end of a stretch that begins in the year, and lookedBack for a window that began before.
const lookedAhead, lookedBack = 15 * 24 * 60, 8 * 24 * 60

func newModel(t testing.TB, year int, each ...window.Window) *model {
	t.Helper()
	m := &model{from: time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC), open: make([]bool, minutesOfAYear+lookedAhead)}
	for _, w := range each {
		m.add(t, w)
	}
	slices.Sort(m.starts)
	m.starts = slices.Compact(m.starts)
	return m
}

// add marks what one window opens. What a clock shows is asked of the library, in a zone whose clocks never change.
func (m *model) add(t testing.TB, w window.Window) {
	t.Helper()
	zone, err := time.LoadLocation(w.TimeZone)
	if err != nil {
		t.Fatal(err)
	}
	schedule, err := cron.ParseStandard(w.Schedule)
	if err != nil {
		t.Fatal(err)
	}
	lasts, err := time.ParseDuration(w.Duration)
	if err != nil || lasts%time.Minute != 0 {
		t.Fatalf("%s, %v", w.Duration, err)
	}
	left := 0 // minutes for which it stays open
	next, shown := time.Time{}, time.Time{}
	for minute := -lookedBack; minute < len(m.open); minute++ {
		now := m.from.Add(time.Duration(minute) * time.Minute).In(zone)
		before := shown
		year, month, date := now.Date()
		hour, min, _ := now.Clock()
		shown = time.Date(year, month, date, hour, min, 0, 0, time.UTC)
		if shown.Before(before) || !next.After(before) {
			next = schedule.Next(shown.Add(-time.Second))
			if step := shown.Sub(before); step > time.Minute && !before.IsZero() {
				next = schedule.Next(before)
			}
		}
		if left--; !next.After(shown) { // it shows that time, or has just jumped over it
			left = int(lasts / time.Minute)
			next = time.Time{}
			if minute >= 0 {
				m.starts = append(m.starts, minute)
			}
		}
		if minute >= 0 && left > 0 {
			m.open[minute] = true
		}
	}
}

func (m *model) at(minute int) time.Time { return m.from.Add(time.Duration(minute) * time.Minute) }

// agree compares at one minute, some seconds after it began.
func (m *model) agree(ws window.Windows, minute int, past time.Duration) error {
	moment := m.at(minute).Add(past)
	until, open := ws.OpenUntil(moment)
	if open != m.open[minute] || open == until.IsZero() {
		return fmt.Errorf("at %s it is open: %v, until %s; the model: %v", moment, open, until, m.open[minute])
	}
	closes := minute
	for open && closes < len(m.open) && m.open[closes] {
		closes++
	}
	end := m.at(closes)
	if open && !until.Equal(end) && (until.Sub(moment) < window.Horizon || until.After(end)) {
		return fmt.Errorf("at %s it is open until %s; the model: %s", moment, until, end)
	}
	i, _ := slices.BinarySearch(m.starts, minute+1)
	if next := ws.NextOpening(moment); i < len(m.starts) && !next.Equal(m.at(m.starts[i])) {
		return fmt.Errorf("after %s it opens at %s; the model: %s", moment, next, m.at(m.starts[i]))
	}
	return nil
}

var zones = []string{"", berlin, newYork, lordHowe, "Asia/Kathmandu", "Africa/Casablanca", "America/Sao_Paulo", "Pacific/Apia", "America/St_Johns", "Antarctica/Troll"}

// randomWindow is one that opens often enough to be worth a look, and often where clocks change.
func randomWindow(r *rand.Rand) window.Window {
	one := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	n := func(from, to int) string { return fmt.Sprint(from + r.IntN(to-from+1)) }
	schedule := strings.Join([]string{
		one("0", "30", n(0, 59), n(0, 59)+","+n(0, 59), "*/"+n(1, 30), "*"),
		one(n(0, 3), n(0, 3), n(0, 23), n(0, 12)+"-"+n(12, 23), "*/"+n(2, 12), "*"),
		one("*", "*", "*", n(1, 31), n(1, 10)+"-"+n(10, 28), "*/"+n(2, 9)),
		one("*", "*", "*", n(1, 12), "3,10,11", "apr-oct"),
		one("*", "*", "0", "sat,sun", n(0, 6), "1-5"),
	}, " ")
	minutes := []int{1, 15, 30, 60, 90, 120, 240, 24 * 60, 7 * 24 * 60, 1 + r.IntN(7*24*60), 1 + r.IntN(300)}
	return window.Window{
		Schedule: one(schedule, schedule, schedule, schedule, "@daily", "@weekly", "@monthly", "@hourly"),
		Duration: (time.Duration(minutes[r.IntN(len(minutes))]) * time.Minute).String(),
		TimeZone: one(zones...),
	}
}

// Over a whole year, for windows of all kinds: what is said at any moment is what a person finds who looks at the clock every minute.
func TestWindowsFollowTheLocalTime(t *testing.T) {
	sets := 20
	if testing.Short() {
		sets = 5
	}
	for seed := range sets {
		r := rand.New(rand.NewPCG(uint64(seed), 1))
		each := make([]window.Window, 1+r.IntN(3))
		for i := range each {
			for each[i] = randomWindow(r); each[i].Validate() != nil; each[i] = randomWindow(r) {
			}
		}
		year := 2005 + r.IntN(25)
		ws, m := windows(t, each...), newModel(t, year, each...)
		look := m.edges(r, 100)
		for range 100 {
			look = append(look, r.IntN(minutesOfAYear))
		}
		for _, minute := range look {
			if err := m.agree(ws, minute, time.Duration(r.IntN(2))*time.Duration(r.Int64N(int64(time.Minute)))); err != nil {
				t.Errorf("set %d, %v in %d: %v", seed, each, year, err)
				break
			}
		}
	}
}

// edges are minutes about those at which something opens or closes; and about changes of clocks.
func (m *model) edges(r *rand.Rand, most int) (minutes []int) {
	for minute := 1; minute < minutesOfAYear; minute++ {
		if m.open[minute] != m.open[minute-1] {
			minutes = append(minutes, minute-1, minute)
		}
	}
	r.Shuffle(len(minutes), func(i, j int) { minutes[i], minutes[j] = minutes[j], minutes[i] })
	minutes = minutes[:min(len(minutes), most)]
	for _, zone := range zones {
		place, _ := time.LoadLocation(zone)
		for minute := 200; minute < minutesOfAYear-200; minute += 60 {
			_, before := m.at(minute - 60).In(place).Zone()
			if _, now := m.at(minute).In(place).Zone(); now == before {
				continue
			}
			for range 8 {
				minutes = append(minutes, minute-150+r.IntN(300))
			}
		}
	}
	return minutes
}
