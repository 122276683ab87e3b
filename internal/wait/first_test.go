package wait

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestFirst_AsksTheOthersToo(t *testing.T) {
	type server struct {
		delay time.Duration
		err   error
	}
	errRefused := errors.New("refused")
	prompt, slow, hung, down := server{}, server{delay: 1500 * time.Millisecond}, server{delay: time.Hour}, server{err: errRefused}
	for name, test := range map[string]struct {
		servers   []server
		headStart time.Duration
		want      int
		wantAsked int
		wantTime  time.Duration
	}{
		"a prompt server is the only one asked": {[]server{prompt, prompt}, time.Second, 0, 1, 0},
		"a failure ends the head start":         {[]server{down, prompt, prompt}, time.Second, 1, 2, 0},
		"a hung server costs its head start":    {[]server{hung, hung, prompt}, time.Second, 2, 3, 2 * time.Second},
		"a slow server may still win":           {[]server{slow, hung, prompt}, time.Second, 0, 2, slow.delay},
		"all start at once without a delay":     {[]server{hung, prompt, prompt}, 0, 1, 3, 0},
		"all fail":                              {[]server{down, down}, time.Second, -1, 2, 0},
		"the deadline passes":                   {[]server{hung, hung, prompt}, 7 * time.Second, -1, 2, 10 * time.Second},
		"there is no server":                    {nil, time.Second, -1, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				start := time.Now()
				hasReturned := make([]bool, len(test.servers))
				got, errs := First(ctx, len(test.servers), test.headStart, func(ctx context.Context, i int) error {
					defer func() { hasReturned[i] = true }()
					if s := test.servers[i]; s.delay == 0 || Sleep(ctx, s.delay) {
						return s.err
					}
					return ctx.Err()
				})
				asked := len(slices.DeleteFunc(hasReturned, func(is bool) bool { return !is }))
				if got != test.want || asked != test.wantAsked || time.Since(start) != test.wantTime {
					t.Errorf("First() = %d, %v after %d calls and %s; want %d after %d calls and %s",
						got, errs, asked, time.Since(start), test.want, test.wantAsked, test.wantTime)
				}
			})
		})
	}
}
