package agent

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// standInInterval is how often stand-ins are checked.
const standInInterval = 10 * time.Second

// standIn starts and stops stand-ins, if a check is due. On a node without any it does nothing.
func (a *Agent) standIn(ctx context.Context) {
	if time.Now().Before(a.standsIn) || ctx.Err() != nil {
		return
	}
	now, last := a.Rollout.StandIn(ctx), a.History.LastSync()
	a.standsIn = time.Time{}
	if len(now) > 0 {
		a.standsIn = time.Now().Add(standInInterval)
	}
	if ctx.Err() != nil || slices.Equal(now, last.StandIns) {
		return
	}
	for _, s := range now {
		known := func(before state.StandIn) bool {
			return before.Pod == s.Pod && wording(before.Problem) == wording(s.Problem)
		}
		if s.Problem != "" && !slices.ContainsFunc(last.StandIns, known) {
			a.Log.WithField("pod", s.Pod).Warn("a stand-in may not be there when it is needed: " + s.Problem)
		}
	}
	last.StandIns = now
	a.History.SaveLastSync(last) //nolint:errcheck // the end of the next sync says so
	a.publish(nil)
}

// besideStandIns keeps checking stand-ins during a poll: Git may be down together with the API server.
func (a *Agent) besideStandIns(ctx context.Context, ask func()) {
	a.standIn(ctx)
	over := time.Now().Add(a.LongestPoll)
	a.alive(a.LongestPoll)
	if a.standsIn.IsZero() {
		ask()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		ask()
	}()
	for {
		select {
		case <-done:
			return
		case <-time.After(max(time.Until(a.standsIn), time.Second)):
			a.standIn(ctx)
			if left := time.Until(over); left > 0 { // a pull of their images has shortened the watchdog's time; restore it
				a.alive(left)
			}
		}
	}
}
