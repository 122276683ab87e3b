package fleetpage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// looked runs a poller in the test's own time, where a poll takes a while, with a func beside it. It returns the number of polls.
func looked(t *testing.T, takes time.Duration, meanwhile func(*poller)) int {
	n := 0
	synctest.Test(t, func(t *testing.T) {
		l := newPoller(func(ctx context.Context) (any, error) {
			n++
			select {
			case <-time.After(takes):
				return n, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}, defaultPollConfig)
		ctx, cancel := context.WithCancel(t.Context())
		go l.run(ctx)
		meanwhile(l)
		cancel()
		synctest.Wait()
	})
	return n
}

func TestManyBrowsersCostTheClusterAsMuchAsOne(t *testing.T) {
	n := looked(t, 10*time.Millisecond, func(l *poller) {
		for range 600 { // for a minute
			for range 50 {
				l.requestPoll()
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	if n < 28 || n > 31 {
		t.Errorf("%d looks in a minute, want one in two seconds", n)
	}
}

func TestAnUnwatchedClusterIsPolledTwiceAMinute(t *testing.T) {
	if n := looked(t, 10*time.Millisecond, func(*poller) { time.Sleep(time.Hour - time.Second) }); n != 120 {
		t.Errorf("%d looks in an hour, want 120", n)
	}
}

func TestASlowClusterIsPolledLessOften(t *testing.T) {
	n := looked(t, time.Second, func(l *poller) {
		for range 600 {
			l.requestPoll()
			time.Sleep(time.Second)
		}
	})
	if n < 59 || n > 61 { // what comes at the same moment comes in either order
		t.Errorf("%d looks in ten minutes, want one in ten seconds", n)
	}
}

func TestAPollHasATimeout(t *testing.T) {
	looked(t, time.Hour, func(l *poller) {
		time.Sleep(defaultPollConfig.pollTimeout + time.Second)
		report, answers := l.snapshot()
		if report != nil || answers.Error == "" || len(answers.Gaps) != 1 {
			t.Errorf("%s, %+v", report, answers)
		}
	})
}

// pollThroughStall runs a poller against a cluster that stops responding after a minute, and returns the poller's
// records a few seconds after the stall, and the number of polls that have started during the stall.
func pollThroughStall(t *testing.T, stall time.Duration, hangs, hasBrowser bool) (records availability, polls int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now().Add(time.Minute - time.Millisecond)
		end := start.Add(stall)
		p := newPoller(func(context.Context) (any, error) {
			if now := time.Now(); now.Before(start) || !now.Before(end) {
				return "a report", nil
			}
			polls++
			if hangs {
				time.Sleep(min(time.Until(end), apiclient.DefaultTimeout))
			}
			if time.Now().Before(end) {
				return nil, errors.New("no response")
			}
			return "a report", nil
		}, defaultPollConfig)
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		group.Go(func() { p.run(ctx) })
		for time.Since(end) < max(5*time.Second, stall/outageResolution) {
			if hasBrowser {
				p.requestPoll()
			}
			time.Sleep(100 * time.Millisecond)
		}
		_, records = p.snapshot()
		cancel()
		group.Wait()
	})
	return records, polls
}

func TestPoller_DoesNotCountItsPauseAsDowntime(t *testing.T) {
	for _, stall := range []time.Duration{11 * time.Second, 19 * time.Second, 200 * time.Second} {
		for _, hangs := range []bool{true, false} {
			for _, hasBrowser := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s, hangs: %t, browser: %t", stall, hangs, hasBrowser), func(t *testing.T) {
					records, _ := pollThroughStall(t, stall, hangs, hasBrowser)
					if len(records.Gaps) != 1 || records.Gaps[0].To == nil {
						t.Fatalf("the outages are %+v, want one that has ended", records.Gaps)
					}
					length := records.Gaps[0].To.Sub(records.Gaps[0].From)
					if (length - stall).Abs() > max(2*time.Second, stall/10) {
						t.Errorf("the outage is recorded with %s", length)
					}
				})
			}
		}
	}
}

func TestPoller_BacksOffDuringALongOutage(t *testing.T) {
	const maxPolls = 170 // An idle poller would poll 120 times.
	for _, hangs := range []bool{true, false} {
		if _, polls := pollThroughStall(t, time.Hour, hangs, hangs); polls > maxPolls {
			t.Errorf("hangs: %t: %d polls in an hour, want at most %d", hangs, polls, maxPolls)
		}
	}
}

func TestPoller_KeepsItsPaceAfterOneSlowPoll(t *testing.T) {
	records, _ := pollThroughStall(t, 8*time.Second, true, true)
	if age := records.Time.Sub(*records.LastResponseTime); len(records.Gaps) > 0 || age > defaultPollConfig.activeInterval {
		t.Errorf("the report is %s old, and the outages are %+v", age, records.Gaps)
	}
}

func at(minutes int) time.Time {
	return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(minutes) * time.Minute)
}

func TestGapsAreRememberedForADay(t *testing.T) {
	a := availability{StartTime: at(0)}
	for minute := range 48 * 60 {
		var err error
		if minute%60 < 2 {
			err = fmt.Errorf("away %d", minute)
		}
		a.recordPoll(at(minute), at(minute), err)
	}
	if want := at(48*60 - 1 - 24*60); len(a.Gaps) != 24 || !a.StartTime.Equal(want) {
		t.Errorf("%d gaps since %s, want 24 since %s", len(a.Gaps), a.StartTime, want)
	}
	last := a.Gaps[23]
	if !last.From.Equal(at(47*60)) || last.To == nil || !last.To.Equal(at(47*60+2)) || last.Reason != fmt.Sprintf("away %d", 47*60+1) {
		t.Errorf("the last one is %+v", last)
	}
}

// A cluster that fails again and again must not use ever more memory. What was dropped must not look like a time without errors.
func TestGapsAreBounded(t *testing.T) {
	a := availability{StartTime: at(0)}
	for i := range 10 * maxGaps {
		began := at(0).Add(time.Duration(i) * time.Second)
		a.recordPoll(began, began, map[bool]error{true: errors.New("away")}[i%2 == 0])
	}
	if len(a.Gaps) != maxGaps || a.StartTime.After(a.Gaps[0].From) || a.Gaps[0].From.Sub(a.StartTime) > 2*time.Second {
		t.Errorf("%d gaps, the first at %s, known since %s", len(a.Gaps), a.Gaps[0].From, a.StartTime)
	}
}

func TestTimeAsleepIsAGap(t *testing.T) {
	a := availability{StartTime: at(0)}
	a.recordPoll(at(0), at(0), nil)
	a.recordPoll(at(1), at(1), nil)
	a.recordPoll(at(61), at(61), nil)
	if len(a.Gaps) != 1 || !a.Gaps[0].Unobserved || !a.Gaps[0].From.Equal(at(1)) || !a.Gaps[0].To.Equal(at(61)) {
		t.Errorf("gaps are %+v", a.Gaps)
	}
	a.recordPoll(at(200), at(200), errors.New("away"))
	if len(a.Gaps) != 3 || a.Gaps[2].Unobserved || a.Gaps[2].To != nil {
		t.Errorf("gaps are %+v", a.Gaps)
	}
}
