package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// A evaluator is told what each look found, one a second; a story is written as one letter a look.
func TestTheHealthCheckResult(t *testing.T) {
	config := Config{Deadline: 20 * time.Second, Soak: 5 * time.Second, FileCheckFrequency: 4 * time.Second}
	for _, c := range []struct {
		name  string
		story string // w healthy, i unhealthy, h hopeless, m missing, r healthy but one more restart than before
		after int    // the look with which the result comes, from 0; -1: none within the story
		want  string // part of the error; empty: healthy
	}{
		{"healthy from the start is healthy after the soak", "wwwwww", 5, ""},
		{"not before the soak is over", "wwwww", -1, ""},
		{"unhealthy at first delays it", "iiiwwwwww", 8, ""},
		{"a relapse begins the soak anew", "wwwiwwwwww", 9, ""},
		{"a restart within the soak begins it anew", "wwwrwwwwww", 9, ""},
		{"unhealthy until the deadline", strings.Repeat("i", 21), 20, "not healthy after 20s (see health.deadline): unhealthy"},
		{"what cannot heal ends it at once", "ih", 1, "hopeless"},
		{"a Pod that the kubelet does not take is given up after two relists", strings.Repeat("m", 14), 13, "two relist periods (13s)"},
		{"a Pod that is missing late, after its predecessor took long, is not given up early", strings.Repeat("i", 16) + "mwwwwww", 22, ""},
		{"time in which nothing can be seen does not count", strings.Repeat("b", 100) + "iiwwwwww", 107, ""},
		{"not seeing ends a soak", "wwwbwwwwww", 9, ""},
		{"healthy just before the deadline may finish its soak", strings.Repeat("i", 19) + "wwwwww", 24, ""},
		{"unhealthy after the deadline within the soak is the end", strings.Repeat("i", 19) + "wwwi", 22, "not healthy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			start := time.Now()
			v := newEvaluator(config, DesiredState{}, start)
			restarts, after := int32(0), -1
			var got error
			for i, letter := range c.story {
				var unhealthy error
				switch letter {
				case 'i':
					unhealthy = errors.New("unhealthy")
				case 'h':
					unhealthy = &permanentError{errors.New("hopeless")}
				case 'm':
					unhealthy = &podMissingError{errors.New("missing")}
				case 'b':
					unhealthy = &kubelet.UnavailableError{Err: errors.New("no answer")}
				case 'r':
					restarts++
				}
				if done, err := v.evaluate(restarts, unhealthy, start.Add(time.Duration(i)*time.Second)); done {
					after, got = i, err
					break
				}
			}
			if after != c.after || (got == nil) != (c.want == "") || got != nil && !strings.Contains(got.Error(), c.want) {
				t.Errorf("ends with check %d: %v; want check %d: %q", after, got, c.after, c.want)
			}
		})
	}
}

func TestAHealthCheckWithoutAnswersEndsWithoutAResult(t *testing.T) {
	start := time.Now()
	v := newEvaluator(Config{Deadline: time.Minute}, DesiredState{}, start)
	dark := &kubelet.UnavailableError{Err: errors.New("the kubelet is unreachable")}
	at := start
	for ; at.Before(start.Add(defaultUnobservedTimeout - time.Second)); at = at.Add(time.Second) {
		if done, _ := v.evaluate(0, dark, at); done {
			t.Fatal("given up early")
		}
	}
	done, err := v.evaluate(0, dark, at.Add(time.Second))
	var unhealthy *UnhealthyError
	if !done || err == nil || errors.As(err, &unhealthy) {
		t.Errorf("%v, %v: no answer must say nothing about the Pods", done, err)
	}
}

func TestAPredecessorMayTakeItsTimeToEnd(t *testing.T) {
	start := time.Now()
	v := newEvaluator(Config{Deadline: time.Minute}, DesiredState{TerminationTimeout: time.Hour}, start)
	for at := start; at.Before(start.Add(50 * time.Minute)); at = at.Add(time.Second) {
		if done, err := v.evaluate(0, errors.New("the old Pod is ending"), at); done {
			t.Fatal(err)
		}
	}
}

func TestAMachineThatWasSuspendedHasSeenNothing(t *testing.T) {
	start := time.Now()
	v := newEvaluator(Config{Deadline: time.Minute}, DesiredState{}, start)
	v.evaluate(0, errors.New("starting"), start) //nolint:errcheck // the first look
	if done, err := v.evaluate(0, errors.New("starting"), start.Add(time.Hour)); done {
		t.Error(err)
	}
}

func TestOneLuckyAnswerIsNoResult(t *testing.T) {
	v := newEvaluator(Config{Deadline: time.Minute}, DesiredState{}, time.Now())
	for look := 1; look <= minHealthyObservations; look++ {
		if done, _ := v.evaluate(0, nil, time.Now()); done != (look == minHealthyObservations) {
			t.Errorf("done after %d looks: %v", look, done)
		}
	}
}

// A clock without a monotonic reading, as after a restore of a machine, can be set back and forth.
func TestAClockThatIsTurnedProvesNothing(t *testing.T) {
	start := time.Now().Round(0)
	for _, c := range []struct {
		name      string
		unhealthy error
		turns     []time.Duration // of each look, after the start
		done      int             // the look with which the result comes; -1: none
	}{
		{"back: what was seen is not forgotten", errors.New("unhealthy"), []time.Duration{0, 25 * time.Second, -time.Hour, -time.Hour + 25*time.Second, -time.Hour + 35*time.Second}, 4},
		{"back: no step is negative, so the deadline does not move away", errors.New("unhealthy"), []time.Duration{0, 30 * time.Second, 0, 30 * time.Second}, 3},
		{"forth: a soak is not over by a turn", nil, []time.Duration{0, time.Second, time.Hour, time.Hour + time.Second}, -1},
		{"back and forth", nil, []time.Duration{0, -time.Hour, -time.Hour, -time.Hour + 5*time.Second}, -1},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := newEvaluator(Config{Deadline: time.Minute, Soak: 40 * time.Second}, DesiredState{}, start)
			at := -1
			for i, turn := range c.turns {
				if done, _ := v.evaluate(0, c.unhealthy, start.Add(turn)); done {
					at = i
					break
				}
			}
			if at != c.done {
				t.Errorf("done with look %d, want %d", at, c.done)
			}
		})
	}
}

func TestEvaluator_SkipsOnlyTheSoakOnRequest(t *testing.T) {
	for skipsSoak, want := range map[bool]int{false: 31, true: minHealthyObservations} {
		now := time.Now()
		e := newEvaluator(Config{Deadline: time.Minute, Soak: 30 * time.Second}, DesiredState{SkipsSoak: skipsSoak}, now)
		observations := 0
		for isDone := false; !isDone; observations++ {
			now = now.Add(time.Second)
			var err error
			if isDone, err = e.evaluate(0, nil, now); err != nil {
				t.Fatal(err)
			}
		}
		if observations != want {
			t.Errorf("with SkipsSoak %t, the check took %d observations, want %d", skipsSoak, observations, want)
		}
	}
}

func TestEvaluator_AllowsAShortSoakUntilOneIsInterrupted(t *testing.T) {
	// Each letter is one second: h is healthy, u is unhealthy, d is a kubelet that is down, and r is a restart. Health follows.
	for name, test := range map[string]struct {
		soak        time.Duration
		story       string
		wantSeconds int
	}{
		"the Pods are healthy":               {30 * time.Second, "", 5},
		"the Pods have yet to become ready":  {30 * time.Second, "duu", 8},
		"a Pod becomes unready":              {30 * time.Second, "hhu", 33},
		"the kubelet stops responding":       {30 * time.Second, "hhd", 33},
		"a container restarts":               {30 * time.Second, "hhr", 33},
		"the configured soak is the shorter": {3 * time.Second, "", 3},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Now()
			e := newEvaluator(Config{Deadline: time.Minute, Soak: test.soak}, DesiredState{ShortSoak: 5 * time.Second}, start)
			problems := map[rune]error{'u': errors.New("unready"), 'd': &kubelet.UnavailableError{Err: errors.New("no response")}}
			var restarts int32
			for seconds, letter := range test.story + strings.Repeat("h", 60) {
				if letter == 'r' {
					restarts++
				}
				if done, err := e.evaluate(restarts, problems[letter], start.Add(time.Duration(seconds)*time.Second)); done {
					if err != nil || seconds != test.wantSeconds {
						t.Errorf("got %v after %d seconds, want success after %d", err, seconds, test.wantSeconds)
					}
					return
				}
			}
			t.Error("the soak has not ended")
		})
	}
}
