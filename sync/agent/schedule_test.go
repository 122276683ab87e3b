package agent

import (
	"testing"
	"time"

	"github.com/robfig/cron/v3"
)

func TestAFleetSpreadsOut(t *testing.T) {
	const jitter = 10 * time.Second
	start := time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC)
	schedule, err := cron.ParseStandard("*/5 * * * *") // the same second on each node
	if err != nil {
		t.Fatal(err)
	}
	const nodes, bins = 10_000, 10
	var count [bins]int
	for range nodes {
		p := PollSchedule{Schedule: schedule, Jitter: jitter}
		late := p.next(start, false).Sub(schedule.Next(start))
		if late < 0 || late >= jitter {
			t.Fatalf("%s late", late)
		}
		count[late*bins/jitter]++
	}
	for i, n := range count {
		if n < nodes/bins/2 || n > nodes/bins*2 {
			t.Errorf("%d of %d nodes in the part %d of %d", n, nodes, i, bins)
		}
	}
}

func TestGitIsAskedLessOftenWhileItDoesNotAnswer(t *testing.T) {
	for every, most := range map[time.Duration]time.Duration{30 * time.Second: 5 * time.Minute, 5 * time.Minute: maxPollBackoff, time.Hour: time.Hour} {
		p := PollSchedule{Schedule: cron.Every(every)}
		now, longest := time.Now(), time.Duration(0)
		for i := range 50 {
			wait := p.next(now, true).Sub(now)
			if wait < every-time.Second || wait > most*3/2+every {
				t.Fatalf("every %s: after %d failures it waits %s", every, i+1, wait)
			}
			longest = max(longest, wait)
		}
		if longest < most-time.Second {
			t.Errorf("every %s: it never waits longer than %s", every, longest)
		}
		if wait := p.next(now, false).Sub(now); wait > every {
			t.Errorf("every %s: when Git answers again it waits %s", every, wait)
		}
		if wait := p.next(now, true).Sub(now); wait > 3*every {
			t.Errorf("every %s: the first failure after that waits %s", every, wait)
		}
	}
}
