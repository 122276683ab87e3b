//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// degrade pushes a bad change of web, and takes from the revision that it came from what that needs, too.
func (s *steered) degrade() past {
	s.Helper()
	bad := s.pushBad()
	s.cripple(s.now.note)
	s.becomesDegraded()
	if now := s.disk(); now.blocked(bad.digest) || !now.backsOff(bad.digest) {
		s.Errorf("it does not back off: %s", s.summary())
	}
	return bad
}

func (s *steered) becomesDegraded() {
	s.Helper()
	s.untilEvery(50*time.Millisecond, 2*time.Minute, "the node is degraded", func() bool { return s.disk().degraded() })
}

// recovers mends what the confirmed revision needs: perch sees by itself that the node is healthy.
func (s *steered) recovers(bad past) {
	s.Helper()
	s.cure(s.now.note)
	s.lands(s.now.note, s.now.commit)
	if s.disk().blocked(bad.digest) {
		s.Errorf("blocked, although the old one was unhealthy as well: %s", s.summary())
	}
}

// steeredWhileDegraded is what is done while neither the new revision nor the old one is healthy.
func steeredWhileDegraded(s *steered) {
	for _, end := range []string{"kill", "SIGTERM"} {
		s.cell("degraded", end, func(s *steered) string {
			bad, same := s.degrade(), s.same("store")
			s.again(end)
			s.must(5, "degraded", "sync", "--wait")
			s.must(4, "not held", "release")
			s.recovers(bad)
			same()
			return "goes on, and recovers"
		})
	}
	s.cell("degraded", "hold", func(s *steered) string {
		return leftAlone(s, func() { s.must(0, "held", "hold", "--reason", "at work") }, func() { s.must(0, "released", "release") })
	})
	s.cell("degraded", "hold file", func(s *steered) string {
		hold := func() {
			if err := os.WriteFile(s.holdFile(), []byte("at work"), 0o600); err != nil {
				s.Fatal(err)
			}
		}
		return leftAlone(s, hold, func() {
			if err := os.Remove(s.holdFile()); err != nil {
				s.Fatal(err)
			}
		})
	})
	retriesWhileDegraded(s)
	s.cell("degraded", "rollback", rolledBackDegraded)
	s.cell("degraded", "rollback OLDER", rolledBackToHealth)
}

func retriesWhileDegraded(s *steered) {
	s.cell("degraded", "retry", func(s *steered) string {
		bad, attempt := s.degrade(), s.disk().Attempt
		s.must(5, "unblocked ", "retry", "--wait")
		if s.disk().Attempt == attempt {
			s.Error("it was not tried again")
		}
		s.recovers(bad)
		return "tried again: degraded again"
	})
	s.cell("degraded", "retry and kill", func(s *steered) string {
		bad, attempt := s.degrade(), s.disk().Attempt
		s.must(0, "unblocked ", "retry")
		s.crash()
		s.untilEvery(50*time.Millisecond, time.Minute, "it is tried again", func() bool { return s.disk().Attempt > attempt })
		s.becomesDegraded()
		s.recovers(bad)
		return "tried again by the next start"
	})
}

// leftAlone holds a degraded node: what somebody does by hand stays, and a fix waits.
func leftAlone(s *steered, hold, release func()) string {
	bad, same := s.degrade(), s.same("store")
	hold()
	s.untilEvery(50*time.Millisecond, time.Minute, "perch leaves it alone", func() bool { return strings.Contains(s.lastSync().Error, "perch will not modify it") })
	byHand := strings.Replace(s.manifests()["web.yaml"], "--note="+s.now.note+"\n", "--note=by-hand\n", 1)
	if err := os.WriteFile(filepath.Join(s.n.ManifestDir, "web.yaml"), []byte(byHand), 0o600); err != nil {
		s.Fatal(err)
	}
	s.must(5, "at work", "sync", "--wait")
	s.crash()
	s.must(5, "at work", "sync", "--wait")
	s.restart()
	s.must(5, "at work", "sync", "--wait")
	if s.manifests()["web.yaml"] != byHand {
		s.Fatal("what was done by hand is undone")
	}
	s.cure(s.now.note)
	release()
	// The Pod was failing when it was edited, so the edit counts as a repair and outlasts the hold.
	s.until(3*time.Minute, "the rollback has ended", func() bool { return s.disk().InFlight == nil })
	s.mustRun("by-hand")
	s.must(0, "", "sync", "--repair-drift")
	s.until(time.Minute, "the edit is discarded", func() bool { return s.manifests()["web.yaml"] != byHand })
	s.lands(s.now.note, s.now.commit)
	if s.disk().blocked(bad.digest) {
		s.Errorf("blocked: %s", s.summary())
	}
	same()
	return "the edit stays until --repair-drift"
}

// rolledBackDegraded rolls back to what is in place already, and is unhealthy: that is said. Once it is, the node is held there.
func rolledBackDegraded(s *steered) string {
	newest, bad, same := s.now, s.degrade(), s.same("store")
	s.must(5, "and be held there", "rollback")
	s.restart()
	s.must(5, "degraded", "sync", "--wait")
	s.recovers(bad)
	s.crash()
	s.must(4, "", "sync", "--wait")
	if s.holds().Node == nil || s.holds().Node.Revision != newest.digest {
		s.Errorf("it is not held any more: %+v", s.holds())
	}
	s.mustRun(newest.note)
	fix := s.asItWas(newest)
	s.must(0, "released", "release", "--wait")
	s.lands(newest.note, fix)
	same()
	return "degraded; healthy again, it is held"
}

// rolledBackToHealth names a revision that does not need what the node has lost.
func rolledBackToHealth(s *steered) string {
	older, newest, bad, same := s.before, s.now, s.degrade(), s.same("store")
	s.must(0, "and be held there", "rollback", older.digest)
	s.returns(older)
	s.restart()
	s.must(4, "", "sync", "--wait")
	s.mustRun(older.note)
	s.cure(newest.note)
	fix := s.asItWas(newest)
	s.must(0, "released", "release", "--wait")
	s.lands(newest.note, fix)
	if s.disk().blocked(bad.digest) {
		s.Errorf("blocked: %s", s.summary())
	}
	same()
	return "the node is healthy again, and held"
}
