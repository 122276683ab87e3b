//go:build e2e

package singlenode

import (
	"strings"
)

func rollbacksInFlight(s *steered) {
	s.cell("forward", "rollback", func(s *steered) string { return rolledBackInFlight(s, s.forward(s.store)) })
	s.cell("soak", "rollback", func(s *steered) string { return rolledBackInFlight(s, s.soaking()) })
	s.cell("forward", "rollback OLDER", rolledBackFurther)
	s.cell("forward", "rollback and kill", func(s *steered) string {
		return rolledBackLater(s, func() {
			s.must(0, "and be held there", "rollback", "--wait=false")
			s.crash()
		})
	})
	s.cell("forward", "kill and rollback", func(s *steered) string {
		return rolledBackLater(s, func() {
			s.kill()
			s.must(0, "No agent is running on this node", "rollback")
			s.start()
			s.up()
		})
	})
}

// rolledBackInFlight rolls a change back: nothing stands against it, the next poll does not begin it again, and release does.
func rolledBackInFlight(s *steered, next past) string {
	was, digest, store := s.now.note, s.now.digest, s.pods()["store"].UID
	s.must(0, "and be held there", "rollback", "--reason", "no good")
	state := s.disk()
	if state.InFlight != nil || state.Confirmed.Digest != digest {
		s.Fatalf("it was not rolled back: %s", s.summary())
	}
	s.mustRun(was)
	s.innocent(next.digest)
	if last := state.last(); last.Digest != next.digest || last.Outcome != "RolledBack" || last.Blamed || !strings.Contains(last.Reason, "operator") {
		s.Errorf("history tells %+v", last)
	}
	same := s.same("web", "store")
	s.waits("hold", next.note, "no good")
	s.crash()
	s.waits("hold", next.note, "no good")
	s.restart()
	s.waits("hold", next.note, "no good")
	same()
	if s.pods()["store"].UID != store {
		s.Error("store was restarted, although it was not its turn")
	}
	s.health.set(next.note, false)
	s.must(0, "released", "release", "--wait")
	s.lands(next.note, next.commit)
	return "rolled back without blame; release begins it again"
}

// rolledBackFurther goes to the revision before the one that the change has come from.
func rolledBackFurther(s *steered) string {
	older, next := s.before, s.forward()
	same := s.same("store")
	s.must(0, "and be held there", "rollback", older.digest[:12])
	s.returns(older)
	s.innocent(next.digest)
	s.waits("hold", next.note, "rollback requested")
	s.restart()
	s.waits("hold", next.note, "rollback requested")
	s.health.set(next.note, false)
	s.must(0, "released", "release", "--wait")
	s.lands(next.note, next.commit)
	same()
	return "rolled back, then to it; release goes forward"
}

// rolledBackLater is a rollback that the agent did not live to see.
func rolledBackLater(s *steered, do func()) string {
	was, next := s.now, s.forward(s.store)
	same := s.same("store")
	do()
	s.returns(was)
	s.innocent(next.digest)
	s.waits("hold", next.note, "rollback requested")
	same()
	s.health.set(next.note, false)
	s.must(0, "released", "release", "--wait")
	s.lands(next.note, next.commit)
	return "rolled back without blame; release begins it again"
}
