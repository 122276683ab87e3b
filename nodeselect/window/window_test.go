package window_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect/window"
)

// at reads a moment, in UTC unless it says otherwise.
func at(t testing.TB, text string) time.Time {
	t.Helper()
	moment, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return moment
}

func w(schedule, duration, zone string) window.Window {
	return window.Window{Schedule: schedule, Duration: duration, TimeZone: zone}
}

func windows(t testing.TB, each ...window.Window) window.Windows {
	t.Helper()
	ws, err := window.New(each...)
	if err != nil {
		t.Fatal(err)
	}
	return ws
}

const (
	berlin   = "Europe/Berlin"
	newYork  = "America/New_York"
	lordHowe = "Australia/Lord_Howe"
)

// Each case is the stretch in which the node may change: at its first moment and at its last, and not a second before or after.
func TestAWindowIsOpenFromItsTimeForItsDuration(t *testing.T) {
	for name, tt := range map[string]struct {
		windows     []window.Window
		opens, ends string
	}{
		"on its day":                        {[]window.Window{w("0 2 * * 6", "4h", "")}, "2026-11-28T02:00:00Z", "2026-11-28T06:00:00Z"},
		"in its zone":                       {[]window.Window{{"0 2 * * 6", "4h", berlin}}, "2026-11-28T02:00:00+01:00", "2026-11-28T06:00:00+01:00"},
		"past midnight":                     {[]window.Window{w("30 23 31 12 *", "90m", "")}, "2026-12-31T23:30:00Z", "2027-01-01T01:00:00Z"},
		"for a week":                        {[]window.Window{w("@monthly", "168h", "")}, "2026-11-01T00:00:00Z", "2026-11-08T00:00:00Z"},
		"for a minute":                      {[]window.Window{w("59 23 29 2 *", "1m", "")}, "2028-02-29T23:59:00Z", "2028-03-01T00:00:00Z"},
		"with a fraction":                   {[]window.Window{w("0 0 * * *", "1m1s", "")}, "2026-11-01T00:00:00Z", "2026-11-01T00:01:01Z"},
		"a word":                            {[]window.Window{w("@weekly", "2h", "")}, "2026-11-29T00:00:00Z", "2026-11-29T02:00:00Z"},
		"a day of the month or of the week": {[]window.Window{w("0 0 24 * 1", "1h", "")}, "2026-11-24T00:00:00Z", "2026-11-24T01:00:00Z"},
		"overlapping itself":                {[]window.Window{w("0 1,2 * * *", "90m", "")}, "2026-11-01T01:00:00Z", "2026-11-01T03:30:00Z"},
		"touching itself":                   {[]window.Window{w("0 8 * * 1-5", "24h", "")}, "2026-11-23T08:00:00Z", "2026-11-28T08:00:00Z"},
		"two that overlap":                  {[]window.Window{w("0 5 * * *", "1h", ""), w("0 4 * * *", "61m", "")}, "2026-11-01T04:00:00Z", "2026-11-01T06:00:00Z"},
		"two, one in the other":             {[]window.Window{w("0 5 * * *", "1h", ""), w("0 4 * * *", "4h", "")}, "2026-11-01T04:00:00Z", "2026-11-01T08:00:00Z"},
		"two in two zones":                  {[]window.Window{{"0 5 * * *", "1h", berlin}, {"0 0 * * *", "1h", newYork}}, "2026-12-01T04:00:00Z", "2026-12-01T06:00:00Z"},

		"begun before clocks go forward":           {[]window.Window{{"0 1 * * *", "4h", berlin}}, "2026-03-29T01:00:00+01:00", "2026-03-29T06:00:00+02:00"},
		"begun before clocks go back":              {[]window.Window{{"0 1 * * *", "4h", berlin}}, "2026-10-25T01:00:00+02:00", "2026-10-25T04:00:00+01:00"},
		"at a time that is skipped":                {[]window.Window{{"30 2 * * *", "30m", berlin}}, "2026-03-29T03:00:00+02:00", "2026-03-29T03:30:00+02:00"},
		"at a time that is skipped, in New York":   {[]window.Window{{"30 2 * * *", "30m", newYork}}, "2026-03-08T03:00:00-04:00", "2026-03-08T03:30:00-04:00"},
		"at a time that is skipped, on Lord Howe":  {[]window.Window{{"10 2 * * *", "30m", lordHowe}}, "2026-10-04T02:30:00+11:00", "2026-10-04T03:00:00+11:00"},
		"after a change by half an hour":           {[]window.Window{{"10 5 * * *", "30m", lordHowe}}, "2026-10-04T05:10:00+11:00", "2026-10-04T05:40:00+11:00"},
		"at a midnight that is skipped":            {[]window.Window{w("@daily", "2h", "America/Sao_Paulo")}, "2018-11-04T01:00:00-02:00", "2018-11-04T03:00:00-02:00"},
		"on a day that is skipped":                 {[]window.Window{w("0 2 30 12 *", "2h", "Pacific/Apia")}, "2011-12-31T00:00:00+14:00", "2011-12-31T02:00:00+14:00"},
		"at a time that comes twice, first":        {[]window.Window{{"30 2 * * *", "30m", berlin}}, "2026-10-25T02:30:00+02:00", "2026-10-25T03:00:00+02:00"},
		"at a time that comes twice, again":        {[]window.Window{{"30 2 * * *", "30m", berlin}}, "2026-10-25T02:30:00+01:00", "2026-10-25T03:00:00+01:00"},
		"at a time that comes twice, in New York":  {[]window.Window{{"30 1 * * *", "30m", newYork}}, "2026-11-01T01:30:00-05:00", "2026-11-01T02:00:00-05:00"},
		"at a time that comes twice, on Lord Howe": {[]window.Window{{"45 1 * * *", "15m", lordHowe}}, "2026-04-05T01:45:00+10:30", "2026-04-05T02:00:00+10:30"},
		"long enough to last until it comes again": {[]window.Window{{"30 2 * * *", "4h", berlin}}, "2026-10-25T02:30:00+02:00", "2026-10-25T06:30:00+01:00"},
	} {
		t.Run(name, func(t *testing.T) {
			ws, opens, ends := windows(t, tt.windows...), at(t, tt.opens), at(t, tt.ends)
			for _, moment := range []time.Time{opens, opens.Add(1), opens.Add(ends.Sub(opens) / 2), ends.Add(-1)} {
				if until, open := ws.OpenUntil(moment); !open || !until.Equal(ends) {
					t.Errorf("at %s: %v until %s", moment, open, until)
				}
			}
			for _, moment := range []time.Time{opens.Add(-1), ends} {
				if until, open := ws.OpenUntil(moment); open || !until.IsZero() {
					t.Errorf("at %s: %v until %s", moment, open, until)
				}
			}
			if next := ws.NextOpening(opens.Add(-1)); !next.Equal(opens) {
				t.Errorf("before, the next is %s", next)
			}
			if next := ws.NextOpening(opens); !next.After(opens) {
				t.Errorf("once open, the next is %s", next)
			}
		})
	}
}

func TestWithoutWindowsANodeMayAlwaysChange(t *testing.T) {
	for _, ws := range []window.Windows{{}, windows(t)} {
		until, open := ws.OpenUntil(at(t, "2026-11-24T12:00:00Z"))
		if next := ws.NextOpening(at(t, "2026-11-24T12:00:00Z")); !open || !until.IsZero() || !next.IsZero() || ws.HasWindows() {
			t.Errorf("%v until %s, next %s", open, until, next)
		}
	}
}

// Eight years lie between two 29 Februaries where a century is no leap year.
func TestARareWindowIsFound(t *testing.T) {
	ws := windows(t, window.Window{Schedule: "0 0 29 2 *", Duration: "1h"})
	if next := ws.NextOpening(at(t, "2096-02-29T00:00:00Z")); !next.Equal(at(t, "2104-02-29T00:00:00Z")) {
		t.Errorf("it is %s", next)
	}
}

func TestWindowsThatNeverCloseAreFollowedToTheHorizon(t *testing.T) {
	now := at(t, "2026-11-24T12:00:30Z")
	for _, w := range []window.Window{{"* * * * *", "1m", ""}, {"* * * * *", "168h", berlin}, {"0 * * * *", "1h", newYork}} {
		until, open := windows(t, w).OpenUntil(now)
		if ahead := until.Sub(now); !open || ahead < window.Horizon || ahead > window.Horizon+window.MaxDuration {
			t.Errorf("%s: %v until %s", w, open, until)
		}
	}
}

// Time.ZoneBounds is wrong on the last day of a leap year which a zone's table does not reach: there the loops must end, too.
func TestTheLastDayOfALeapYearEnds(t *testing.T) {
	for _, zone := range []string{berlin, newYork, lordHowe} {
		ws := windows(t, w("0 0 1 1 *", "1h", zone))
		place, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}
		for year := 2028; year < 2100; year += 4 {
			newYear := time.Date(year+1, time.January, 1, 0, 0, 0, 0, place)
			for before := time.Hour; before < 48*time.Hour; before += time.Hour {
				if _, open := ws.OpenUntil(newYear.Add(-before)); open || !ws.NextOpening(newYear.Add(-before)).Equal(newYear) {
					t.Fatalf("%s before %s it is open: %v, and opens at %s", before, newYear, open, ws.NextOpening(newYear.Add(-before)))
				}
			}
		}
	}
}

// A machine whose clock is at its beginning or beyond all reason waits.
func TestAnInvalidTimeOpensNothing(t *testing.T) {
	ws := windows(t, window.Window{Schedule: "* * * * *", Duration: "168h"})
	for _, now := range []time.Time{{}, time.Unix(-1<<62, 0), time.Unix(1<<62, 0), at(t, "1969-12-31T23:59:59Z"), at(t, "9999-12-31T23:59:59Z").Add(time.Second)} {
		if until, open := ws.OpenUntil(now); open || !until.IsZero() || !ws.NextOpening(now).IsZero() {
			t.Errorf("at %s: %v until %s", now, open, until)
		}
		if text := ws.Describe(now); !strings.HasPrefix(text, "no maintenance window will open: the current time on this node is ") {
			t.Error(text)
		}
	}
}

func TestWhatIsWrongWithAWindowIsSaidWithItsField(t *testing.T) {
	const five, long = `; use five cron fields, such as "0 2 * * 6" for Saturdays at 02:00, or @daily`, "; use a value such as 4h or 90m"
	const zone = "; use an IANA time zone name, such as Europe/Berlin"
	for name, tt := range map[string]struct {
		window window.Window
		want   string
	}{
		"nothing":               {window.Window{}, "schedule: is required" + five + "\nduration: is required" + long},
		"blanks":                {w(" ", "1h", ""), "schedule: is required" + five},
		"four fields":           {w("0 2 * *", "1h", ""), `schedule: invalid schedule "0 2 * *": expected exactly 5 fields, found 4: [0 2 * *]` + five},
		"a second's field":      {w("0 0 2 * * *", "1h", ""), `schedule: invalid schedule "0 0 2 * * *": expected exactly 5 fields, found 6: [0 0 2 * * *]` + five},
		"hour 24":               {w("0 24 * * *", "1h", ""), `schedule: invalid schedule "0 24 * * *": end of range (24) above maximum (23): 24` + five},
		"a Sunday of 7":         {w("0 0 * * 7", "1h", ""), `schedule: invalid schedule "0 0 * * 7": end of range (7) above maximum (6): 7` + five},
		"an interval":           {w("@every 24h", "1h", ""), `schedule: "@every 24h" is not supported because the interval would depend on when the agent starts` + five},
		"an unknown word":       {w("@reboot", "1h", ""), `schedule: invalid schedule "@reboot": unrecognized descriptor: @reboot` + five},
		"a zone":                {w("CRON_TZ=Europe/Berlin 0 2 * * *", "1h", ""), `schedule: "CRON_TZ=Europe/Berlin 0 2 * * *" must not include a time zone; set timeZone instead`},
		"what makes cron panic": {w("TZ=0", "1h", ""), `schedule: "TZ=0" must not include a time zone; set timeZone instead`},
		"30 February":           {w("0 0 30 2 *", "1h", ""), `schedule: "0 0 30 2 *" never matches any date`},
		"no minute at all":      {w(", 2 * * *", "1h", ""), `schedule: ", 2 * * *" never matches any date`},
		"no hour at all":        {w("0 , * * *", "1h", ""), `schedule: "0 , * * *" never matches any date`},
		"no day at all":         {w("0 0 * * ,", "1h", ""), `schedule: "0 0 * * ," never matches any date`},
		"no duration":           {w("@daily", "", ""), "duration: is required" + long},
		"a number":              {w("@daily", "4", ""), `duration: invalid duration "4"` + long},
		"zero":                  {w("@daily", "0s", ""), `duration: "0s" is too short: must be at least 1m`},
		"a negative one":        {w("@daily", "-4h", ""), `duration: "-4h" is too short: must be at least 1m`},
		"nearly a minute":       {w("@daily", "59.9s", ""), `duration: "59.9s" is too short: must be at least 1m`},
		"more than a week":      {w("@daily", "168h1ns", ""), `duration: "168h1ns" is too long: must be at most 168h (one week)`},
		"a zone of its own":     {w("@daily", "1h", "Mars/Olympus"), `timeZone: unknown time zone "Mars/Olympus"` + zone},
		"an offset":             {window.Window{"@daily", "1h", "+01:00"}, `timeZone: unknown time zone "+01:00"` + zone},
		"the machine's":         {w("@daily", "1h", "Local"), `timeZone: time zone "Local" is machine-specific` + zone},
		"the machine's link":    {w("@daily", "1h", "localtime"), `timeZone: time zone "localtime" is machine-specific` + zone},
		"with leap seconds":     {w("@daily", "1h", "right/Europe/Berlin"), `timeZone: time zone "right/Europe/Berlin" is machine-specific` + zone},
		"a path":                {w("@daily", "1h", "../../../etc/localtime"), `timeZone: unknown time zone "../../../etc/localtime"` + zone},
		"an absolute path":      {w("@daily", "1h", "/etc/localtime"), `timeZone: unknown time zone "/etc/localtime"` + zone},
		"everything":            {w("@every 1h", "soon", "CEST+"), `schedule: "@every 1h" is not supported because the interval would depend on when the agent starts` + five + "\n" + `duration: invalid duration "soon"` + long + "\n" + `timeZone: unknown time zone "CEST+"` + zone},
	} {
		t.Run(name, func(t *testing.T) {
			err := tt.window.Validate()
			var problems strictyaml.Problems
			if !errors.As(err, &problems) || err.Error() != tt.want {
				t.Errorf("got:\n%v\nwant:\n%s", err, tt.want)
			}
			if ws, err := window.New(window.Window{Schedule: "@daily", Duration: "1h"}, tt.window); !errors.As(err, &problems) || ws.HasWindows() {
				t.Errorf("and together with another: %v", err)
			}
		})
	}
}

func TestAnErrorDoesNotRepeatAFileOfNonsense(t *testing.T) {
	w := window.Window{Schedule: strings.Repeat("0,", 1<<20), Duration: strings.Repeat("1", 1<<20), TimeZone: strings.Repeat("é/", 1<<20)}
	if err := w.Validate(); err == nil || len(err.Error()) > 2000 {
		t.Errorf("%.3000v", err)
	}
}

func TestAWindowIsDescribedInItsOwnZone(t *testing.T) {
	saturdays := windows(t, window.Window{Schedule: "0 2 * * 6", Duration: "4h", TimeZone: berlin})
	for name, tt := range map[string]struct {
		windows  window.Windows
		at, want string
	}{
		"days before":    {saturdays, "2026-11-24T13:00:00Z", "the maintenance window opens at 2026-11-28 02:00 CET, in 3d12h"},
		"in summer":      {saturdays, "2026-07-10T23:00:00Z", "the maintenance window opens at 2026-07-11 02:00 CEST, in 60m"},
		"hours before":   {saturdays, "2026-11-27T20:49:10Z", "the maintenance window opens at 2026-11-28 02:00 CET, in 4h10m"},
		"a day before":   {saturdays, "2026-11-27T01:00:00Z", "the maintenance window opens at 2026-11-28 02:00 CET, in 24h"},
		"minutes before": {saturdays, "2026-11-28T00:48:01Z", "the maintenance window opens at 2026-11-28 02:00 CET, in 11m"},
		"seconds before": {saturdays, "2026-11-28T00:59:59.5Z", "the maintenance window opens at 2026-11-28 02:00 CET, in 0s"},
		"open":           {saturdays, "2026-11-28T01:00:00Z", "the maintenance window is open until 2026-11-28 06:00 CET, for 4h"},
		"nearly over":    {saturdays, "2026-11-28T04:40:00Z", "the maintenance window is open until 2026-11-28 06:00 CET, for 20m"},
		"over":           {saturdays, "2026-11-28T05:00:00Z", "the maintenance window opens at 2026-12-05 02:00 CET, in 6d20h"},
		"never closed":   {windows(t, window.Window{Schedule: "* * * * *", Duration: "1m"}), "2026-11-28T05:00:00Z", "the maintenance window is open for at least 7d"},
		"the zone of the one that is next": {windows(t, window.Window{Schedule: "0 2 * * *", Duration: "1h", TimeZone: berlin}, window.Window{Schedule: "0 2 * * *", Duration: "1h", TimeZone: newYork}),
			"2026-11-28T05:00:00Z", "the maintenance window opens at 2026-11-28 02:00 EST, in 120m"},
		"none": {window.Windows{}, "2026-11-28T05:00:00Z", "no maintenance window is configured: changes are allowed at any time"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := tt.windows.Describe(at(t, tt.at)); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestAWindowIsNamedAsItIsWritten(t *testing.T) {
	for w, want := range map[window.Window]string{
		w("0 2 * * 6", "4h", berlin): `"0 2 * * 6" for 4h in Europe/Berlin`,
		{"@weekly", "90m", ""}:       `"@weekly" for 90m in UTC`,
	} {
		if got := w.String(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
