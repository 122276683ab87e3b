package agent

import (
	"testing"
	"time"

	"github.com/robfig/cron/v3"
)

func TestPollSchedule_LongestGap(t *testing.T) {
	for text, want := range map[string]time.Duration{"@every 30s": 30 * time.Second, "*/5 * * * *": 5 * time.Minute, "0 9-17 * * 1-5": 64 * time.Hour, "0 0 1 * *": 31 * 24 * time.Hour} {
		schedule, err := cron.ParseStandard("TZ=UTC " + text)
		if err != nil {
			t.Fatal(err)
		}
		if got := (&PollSchedule{Schedule: schedule, Jitter: time.Second}).LongestGap(); got != want+time.Second {
			t.Errorf("%s: got %s, want %s and the jitter", text, got, want)
		}
	}
}
