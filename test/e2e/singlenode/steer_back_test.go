//go:build e2e

package singlenode

import (
	"os"
	"strings"
	"time"
)

// steeredOnTheWayBack is what is done while a bad revision is being rolled back, and when it has been blocked.
func steeredOnTheWayBack(s *steered) {
	s.cell("rolling back", "release, retry", func(s *steered) string {
		bad, attempt := s.bad(), s.disk().Attempt
		s.must(4, "not held", "release")
		s.must(0, "nothing was rolled back", "retry")
		if got := blocked(s, bad); s.disk().Attempt != attempt {
			s.Errorf("%s, and something was written since", got)
		}
		s.must(4, "is blocked", "sync", "--wait")
		return "not disturbed: blocked"
	})
	for _, end := range []string{"kill", "SIGTERM"} {
		s.cell("rolling back", end, func(s *steered) string {
			bad := s.bad()
			s.again(end)
			return blocked(s, bad)
		})
	}
	s.cell("rolling back", "hold, hold file", func(s *steered) string {
		bad := s.bad()
		s.must(0, "will still finish or roll back", "hold")
		if err := os.WriteFile(s.holdFile(), nil, 0o600); err != nil {
			s.Fatal(err)
		}
		s.crash()
		return heldAfterwards(s, bad, func() {
			if err := os.Remove(s.holdFile()); err != nil {
				s.Fatal(err)
			}
			s.must(0, "released", "release", "--wait")
		}, "hold")
	})
	s.cell("rolling back", "hold --pod", func(s *steered) string {
		bad := s.bad()
		s.must(0, "held", "hold", "--pod", "web")
		s.restart()
		return heldAfterwards(s, bad, func() { s.must(0, "released", "release", "--pod", "web", "--wait") }, "podHold")
	})
	rollbacksOnTheWayBack(s)
	steeredWhenCondemned(s)
}

func rollbacksOnTheWayBack(s *steered) {
	s.cell("rolling back", "rollback", func(s *steered) string {
		bad, was := s.bad(), s.now
		return rolledBackBad(s, bad, was, "rollback")
	})
	s.cell("rolling back", "rollback OLDER", func(s *steered) string {
		bad, older := s.bad(), s.before
		return rolledBackBad(s, bad, older, "rollback", older.digest[:12])
	})
}

// blocked lets the revision get healthy that a bad one came from.
func blocked(s *steered, bad past) string {
	same := s.same("store")
	s.health.set(s.now.note, false)
	s.lands(s.now.note, s.now.commit)
	if !s.disk().blocked(bad.digest) {
		s.Errorf("it is not blocked: %s", s.summary())
	}
	s.must(4, "is blocked", "sync", "--wait")
	same()
	return "back, and blocked"
}

// heldAfterwards checks that the way back ends although something is held, and that the fix then waits.
func heldAfterwards(s *steered, bad past, release func(), what string) string {
	blocked(s, bad)
	same, note := s.same("web", "store"), s.next()
	s.web(note)
	commit := s.pushed(note)
	s.waits(what, note, "held")
	same()
	release()
	s.lands(note, commit)
	return "back, and blocked; then nothing is begun"
}

// rolledBackBad rolls back from a bad revision that is rolling back anyway: it stays blocked, and the node stays held.
func rolledBackBad(s *steered, bad, to past, command ...string) string {
	same, newest := s.same("store"), s.now
	ended := s.begin(command...) // it waits until the node is healthy
	s.untilEvery(20*time.Millisecond, time.Minute, "the hold is on the disk", func() bool { return s.holds().Node != nil })
	s.health.set(newest.note, false)
	if code, said := ended(); code != 0 || !strings.Contains(said, "and be held there") {
		s.Fatalf("exit code %d: %s", code, said)
	}
	s.returns(to)
	if !s.disk().blocked(bad.digest) {
		s.Errorf("it is not blocked: %s", s.summary())
	}
	s.crash()
	s.must(4, "is blocked", "sync", "--wait")
	s.mustRun(to.note)
	same()
	fix := s.asItWas(newest)
	s.must(0, "released", "release", "--wait")
	s.lands(newest.note, fix)
	return "goes there, and stays"
}

// steeredWhenCondemned is what is done while Git names a blocked revision.
func steeredWhenCondemned(s *steered) {
	note := s.next() // the one before is healthy, and differs in web alone
	s.web(note)
	s.lands(note, s.pushed(note))
	bad := s.bad()
	blocked(s, bad)
	for _, end := range []string{"kill", "SIGTERM"} {
		s.cell("blocked", end, func(s *steered) string {
			same := s.same("web", "store")
			s.again(end)
			s.must(4, "is blocked", "sync", "--wait")
			same()
			return "not tried again"
		})
	}
	s.cell("blocked", "release", func(s *steered) string {
		s.must(4, "not held", "release")
		return "refused: not held"
	})
	s.cell("blocked", "hold", func(s *steered) string {
		same := s.same("web", "store")
		s.must(0, "held", "hold")
		s.must(0, "unblocked ", "retry", bad.digest[:12])
		s.restart()
		s.waits("hold", bad.note, "held")
		same()
		s.must(3, "released", "release", "--wait")
		s.mustRun(s.now.note)
		return "even after retry it waits"
	})
	s.cell("blocked", "rollback", func(s *steered) string { return rolledBackWhenBlocked(s, bad) })
	s.cell("blocked", "retry", func(s *steered) string {
		same := s.same("store")
		s.must(3, "unblocked ", "retry", "--wait")
		if !s.disk().blocked(bad.digest) || !strings.Contains(s.lastSync().Error, "rolled back") {
			s.Errorf("it was not tried: %s", s.summary())
		}
		s.must(4, "is blocked", "sync", "--wait")
		same()
		return "tried, and blocked again"
	})
}

// rolledBackWhenBlocked goes to the one before and back; the blocked one is refused until somebody wants it tried again.
func rolledBackWhenBlocked(s *steered, bad past) string {
	same, newest, older := s.same("store"), s.now, s.before
	s.must(4, "perch retry "+bad.digest[:12], "rollback", bad.digest)
	s.must(4, "nothing was changed", "rollback")
	s.must(0, "and be held there", "rollback", older.digest)
	s.returns(older)
	s.crash()
	s.must(4, "is blocked", "sync", "--wait")
	s.mustRun(older.note)
	s.must(0, "and be held there", "rollback", newest.digest)
	s.returns(newest)
	s.must(4, "is blocked", "release", "--wait")
	s.mustRun(newest.note)
	same()
	return "goes there and back"
}
