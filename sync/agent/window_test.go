package agent

import (
	"testing"
	"time"

	"github.com/robfig/cron/v3"
)

// A schedule may be a maintenance window: what is found is run at once.
func TestBackOffKeepsToTheSchedule(t *testing.T) {
	for text, tc := range map[string]struct {
		start  time.Time
		within func(time.Time) bool
	}{
		"0 3 * * *":         {time.Date(2026, 1, 1, 3, 0, 5, 0, time.UTC), func(at time.Time) bool { return at.Hour() == 3 && at.Minute() == 0 }},
		"*/5 22-23 * * *":   {time.Date(2026, 1, 1, 23, 20, 5, 0, time.UTC), func(at time.Time) bool { return at.Hour() >= 22 }},
		"*/10 9-17 * * 1-5": {time.Date(2026, 1, 2, 17, 10, 5, 0, time.UTC), func(at time.Time) bool { return at.Hour() >= 9 && at.Hour() <= 17 }},
	} {
		schedule, err := cron.ParseStandard(text)
		if err != nil {
			t.Fatal(err)
		}
		outside, as := 0, time.Time{}
		for range 200 {
			p := PollSchedule{Schedule: schedule}
			at := tc.start
			for range 8 {
				if at = p.next(at, true); !tc.within(at) {
					outside, as = outside+1, at
					break
				}
			}
		}
		if outside > 0 {
			t.Errorf("%s: %d of 200 nodes look outside of the schedule, one at %s", text, outside, as.Format(time.DateTime))
		}
	}
}
