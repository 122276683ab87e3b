package wait_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

func TestParseRetryAfter_ReadsSecondsAndDates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(http.TimeFormat) }
		for _, test := range []struct {
			retryAfter, date string
			want             time.Duration
		}{
			{"", "", 0},
			{"soon", "", 0},
			{"5", "", 5 * time.Second},
			{"-5", "", 0},
			{"9999999999999", "", time.Hour},
			{"99999999999999999999", "", 0},
			{in(time.Minute), "", time.Minute},
			{in(-time.Minute), "", 0},
			{in(9000 * time.Hour), "", time.Hour},
			{in(-time.Minute), in(-3 * time.Minute), 2 * time.Minute},
		} {
			header := http.Header{"Retry-After": {test.retryAfter}, "Date": {test.date}}
			if got := wait.ParseRetryAfter(header, time.Hour); got != test.want {
				t.Errorf("%v: got %s, want %s", header, got, test.want)
			}
		}
	})
}
