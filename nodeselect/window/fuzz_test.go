package window_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect/window"
)

// bound is how many looks the nine answers may take that consistent asks for: each follows at most Horizon, minute by minute
// at worst, or leapGap day by day. Counted, since how long it takes is the machine's affair.
const bound = 9 * 4 * int(window.Horizon/window.MinDuration)

// Whatever is written, a window is refused with its field, or it opens, closes and says so, with bounded work.
func FuzzWindow(f *testing.F) {
	for _, w := range []window.Window{
		w("0 2 * * 6", "4h", berlin), w("*/15 1-5,22 1,15 jan-mar *", "90m", newYork), w("10 2 * * *", "30m", lordHowe), w("@weekly", "168h", ""), w("* * * * *", "1m0.000000001s", "UTC"),
		w("0 0 30 2 *", "1h", ""), w("TZ=0", "1h", ""), w("TZ=UTC 0 0 * * *", "1h", ""), w("@every 1s", "1h", ""), w("@every -1s", "-1h", "Local"), w(", , , , ,", "", "../x"),
		w("0 0 29 2 ?", "1m", "Pacific/Apia"), w("59 23 31 12 */7", "1h", "Antarctica/Troll"), w("*-5/2 0-23/99999999999 * * *", "2562047h", "Etc/GMT+12"), w("1/2 2/3 3/4 4/5 5/6", "7m", "Asia/Gaza"),
	} {
		for _, seconds := range []int64{0, 1792888200, 1774746000, 4102444800, 1 << 62, -1 << 62} {
			f.Add(w.Schedule, w.Duration, w.TimeZone, seconds)
		}
	}
	f.Fuzz(func(t *testing.T, schedule, duration, zone string, seconds int64) {
		w := w(schedule, duration, zone)
		ws, err := window.New(w)
		if (w.Validate() == nil) != (err == nil) {
			t.Fatalf("it is valid: %v, and taken: %v", w.Validate(), err)
		}
		if err != nil {
			if text := err.Error(); !strings.Contains(text, "schedule: ") && !strings.Contains(text, "duration: ") && !strings.Contains(text, "timeZone: ") {
				t.Errorf("without a field: %s", text)
			}
			return
		}
		for _, now := range []time.Time{time.Unix(seconds, 0), time.Unix(int64(uint64(seconds)%(1<<33)), 0)} { // the latter a clock may show
			looks := 0
			ws.SetLookupHook(func() {
				if looks++; looks > bound {
					t.Fatalf("more than %d looks at days and clocks", bound)
				}
			})
			consistent(t, ws, now)
		}
	})
}

// consistent holds what is said at one moment against what is said at the moments that it names.
func consistent(t *testing.T, ws window.Windows, now time.Time) {
	t.Helper()
	until, open := ws.OpenUntil(now)
	next := ws.NextOpening(now)
	if open == until.IsZero() || open && !until.After(now) || !next.IsZero() && !next.After(now) {
		t.Fatalf("at %s it is open: %v, until %s; next %s", now, open, until, next)
	}
	if text := ws.Describe(now); text == "" || strings.Contains(text, "open until") != (open && until.Sub(now) < window.Horizon) {
		t.Errorf("at %s: %s", now, text)
	}
	if next.IsZero() {
		if year := now.Year(); year > 1970 && year < 9990 {
			t.Errorf("it never opens after %s", now)
		}
		return
	}
	if _, opened := ws.OpenUntil(next); !opened && next.Year() <= 9999 {
		t.Errorf("at %s, when it opens, it is closed", next)
	}
	if _, before := ws.OpenUntil(next.Add(-1)); before != (open && !until.Before(next)) {
		t.Errorf("from %s it is open: %v, until %s; just before %s, when it opens next, it is open: %v", now, open, until, next, before)
	}
	if again := ws.NextOpening(next.Add(-1)); !again.Equal(next) {
		t.Errorf("just before %s it opens next at %s", next, again)
	}
	if _, still := ws.OpenUntil(until.Add(-1)); open && until.Year() <= 9999 && !still {
		t.Errorf("it is open until %s, and closed just before", until)
	}
	if _, still := ws.OpenUntil(until); open && until.Sub(now) < window.Horizon && until.Year() <= 9999 && still {
		t.Errorf("it is open until %s, and open then", until)
	}
}

// What is asked at each poll costs little, whatever is in the fleet file.
func BenchmarkWindows(b *testing.B) {
	now := time.Date(2026, time.November, 24, 12, 0, 30, 0, time.UTC)
	for _, w := range []window.Window{
		w("0 2 * * 6", "4h", berlin), w("0 0 29 2 *", "1h", ""), w("*/5 * * * *", "4m", newYork), // as people write them
		w("* * * * *", "1m", berlin), w("* * * * *", "168h", ""), // as nobody should
	} {
		ws := windows(b, w)
		b.Run(fmt.Sprint("Open ", w), func(b *testing.B) {
			for b.Loop() {
				ws.OpenUntil(now)
			}
		})
		b.Run(fmt.Sprint("Next ", w), func(b *testing.B) {
			for b.Loop() {
				ws.NextOpening(now)
			}
		})
	}
}
