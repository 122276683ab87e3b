package operator

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// timedConsole records when each line was reported.
type timedConsole struct {
	Console
	started time.Time
	lines   []string
}

func (c *timedConsole) Reportf(format string, args ...any) {
	c.lines = append(c.lines, time.Since(c.started).String()+" "+fmt.Sprintf(format, args...))
}

func TestOperator_ReportsWhatItWaitsFor(t *testing.T) {
	for name, test := range map[string]struct {
		check func(elapsed time.Duration) error
		want  []string
	}{
		"a lasting reason is reported once": {
			check: func(time.Duration) error { return errors.New("a") },
			want:  []string{"3s Waiting: a."},
		},
		"a reason that keeps changing is reported too": {
			check: func(elapsed time.Duration) error { return fmt.Errorf("attempt %d", elapsed/pollInterval) },
			want:  []string{"3s Waiting: attempt 6.", "6s Waiting: attempt 12."},
		},
		"a permanent error ends the wait": {
			check: func(time.Duration) error { return Permanent(errors.New("a")) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				console := &timedConsole{started: time.Now()}
				err := Operator{Console: console}.Await(t.Context(), 8*time.Second, func() error { return test.check(time.Since(console.started)) })
				if err == nil || !slices.Equal(console.lines, test.want) {
					t.Errorf("error = %v, lines = %q; want an error and %q", err, console.lines, test.want)
				}
			})
		})
	}
}
