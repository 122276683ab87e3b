package fleetpage

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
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
