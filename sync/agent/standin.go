package agent

import (
	"context"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/rollout/standins"
	"github.com/perch-gitops/perch/sync/state"
)

// standInInterval is how often stand-ins are checked.
const standInInterval = 10 * time.Second

// standInWatch starts and stops stand-ins at regular intervals, and records their state.
type standInWatch struct {
	manager  *standins.Manager
	store    *state.Store
	log      logrus.FieldLogger
	onChange func()

	nextCheck time.Time // nextCheck is zero if the node has no stand-ins.
}

// check starts and stops stand-ins if a check is due. It returns the time of the next check, which is zero on
// a node without stand-ins.
func (s *standInWatch) check(ctx context.Context) time.Time {
	if time.Now().Before(s.nextCheck) || ctx.Err() != nil {
		return s.nextCheck
	}
	standIns := s.manager.Sync(ctx)
	s.nextCheck = time.Time{}
	if len(standIns) > 0 {
		s.nextCheck = time.Now().Add(standInInterval)
	}
	if ctx.Err() == nil {
		s.record(standIns)
	}
	return s.nextCheck
}

// record saves and publishes the state of the stand-ins if it has changed, and logs new problems.
func (s *standInWatch) record(standIns []state.StandIn) {
	last := s.store.LastSync()
	if slices.Equal(standIns, last.StandIns) {
		return
	}
	for _, current := range standIns {
		hasSameProblem := func(previous state.StandIn) bool {
			return previous.Pod == current.Pod && normalizeMessage(previous.Problem) == normalizeMessage(current.Problem)
		}
		if current.Problem != "" && !slices.ContainsFunc(last.StandIns, hasSameProblem) {
			s.log.WithField("pod", current.Pod).Warn("stand-in may be unavailable when it is needed: " + current.Problem)
		}
	}
	last.StandIns = standIns
	s.store.SaveLastSync(last) //nolint:errcheck // saveRecord reports the error at the end of the next sync.
	s.onChange()
}
