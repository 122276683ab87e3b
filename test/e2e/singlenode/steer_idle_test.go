//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
)

// waits checks that what was pushed waits, for how long ever Git is looked at, and that status says for what.
func (s *steered) waits(what, note, reason string) {
	s.Helper()
	for range 2 {
		s.must(4, reason, "sync", "--wait")
	}
	state := s.disk()
	if state.InFlight != nil || state.Confirmed.Digest != s.now.digest {
		s.Fatalf("it does not wait: %s", s.summary())
	}
	if last := s.lastSync(); last.Waits == nil || last.Waits.For != what || last.Wanted == nil || last.Wanted.Subject != note {
		s.Errorf("the last sync is %+v, want a wait of %s for %s", last, note, what)
	}
	s.must(0, "Waiting:     ", "status")
	s.mustRun(s.now.note)
}

// steeredWhileIdle is what is done on a node that runs what it should, and on one that gets its images.
func steeredWhileIdle(s *steered) {
	s.cell("idle", "kill", func(s *steered) string {
		same := s.same("web", "store")
		s.crash()
		s.must(0, "Unchanged", "sync", "--wait")
		same()
		return "nothing restarts"
	})
	s.cell("idle", "release", func(s *steered) string {
		s.must(4, "not held", "release")
		s.must(4, "not held", "release", "--pod", "web")
		return "refused: not held"
	})
	s.cell("idle", "retry", func(s *steered) string {
		same := s.same("web", "store")
		s.must(0, "nothing was rolled back", "retry", "--wait")
		s.must(4, "no revision", "retry", "abc")
		same()
		return "nothing to retry"
	})
	s.cell("idle", "hold", holdWhileIdle)
	s.cell("idle", "hold file", holdFileWhileIdle)
	s.cell("idle", "hold --pod", holdPodWhileIdle)
	s.cell("idle", "rollback", rollbackWhileIdle)
	s.cell("idle", "rollback OLDER", rollbackWithoutAnAgent)
	s.cell("idle", "rollback to one that is unhealthy", rollbackToUnhealthy)
	steeredWhilePulling(s)
}

// holdWhileIdle holds the node: no commit is begun, no change by hand put right, whichever way the agent ends.
func holdWhileIdle(s *steered) string {
	same := s.same("web", "store")
	s.must(0, "until you run `perch release`", "hold", "--reason", "the disk is replaced")
	note := s.next()
	s.web(note)
	commit := s.pushed(note)
	s.waits("hold", note, "the disk is replaced")
	byHand := s.manifests()["web.yaml"] + "# by hand\n" // which is the same Pod to the kubelet
	if err := os.WriteFile(filepath.Join(s.n.ManifestDir, "web.yaml"), []byte(byHand), 0o600); err != nil {
		s.Fatal(err)
	}
	s.waits("hold", note, "the disk is replaced")
	s.restart()
	s.waits("hold", note, "the disk is replaced")
	s.crash()
	s.waits("hold", note, "the disk is replaced")
	if s.manifests()["web.yaml"] != byHand {
		s.Error("what was changed by hand is undone")
	}
	same()
	same = s.same("store")
	s.must(0, "released", "release", "--wait")
	s.lands(note, commit)
	s.must(4, "not held", "release")
	same()
	return "waits; released, it goes"
}

func holdFileWhileIdle(s *steered) string {
	same := s.same("web", "store")
	if err := os.WriteFile(s.holdFile(), []byte("by touch\n"), 0o600); err != nil {
		s.Fatal(err)
	}
	note := s.next()
	s.web(note)
	commit := s.pushed(note)
	s.waits("hold", note, "by touch")
	s.must(4, "remove", "release")
	s.must(4, "remove the file first", "rollback")
	s.crash()
	s.waits("hold", note, s.holdFile())
	same()
	if err := os.Remove(s.holdFile()); err != nil {
		s.Fatal(err)
	}
	s.lands(note, commit) // with the next poll
	return "waits; the file is gone, it goes"
}

// holdPodWhileIdle holds a Pod: what touches it waits as a whole, and what does not goes.
func holdPodWhileIdle(s *steered) string {
	same := s.same("web", "store")
	s.must(4, "known Pods: kube-system/store, kube-system/web", "hold", "--pod", "nosuch")
	s.must(0, "perch release --pod kube-system/web", "hold", "--pod", "web", "--reason", "backup")
	note, was := s.next(), s.now.note
	s.web(note)
	s.store()
	s.pushed(note)
	s.waits("podHold", note, "backup")
	s.restart()
	s.waits("podHold", note, "backup")
	same()
	same = s.same("web")
	s.web(was)
	s.lands(was, s.pushed("store only"))
	same()
	same = s.same("store")
	s.web(note)
	commit := s.pushed(note)
	s.crash()
	s.waits("podHold", note, "backup")
	s.must(0, "released Pod kube-system/web", "release", "--pod", "web", "--wait")
	s.lands(note, commit)
	same()
	return "waits as a whole; another Pod goes"
}

// rollbackWhileIdle goes to the revision before, stays there, and back.
func rollbackWhileIdle(s *steered) string {
	note := s.next()
	s.web(note) // so that the one before differs in web alone
	s.lands(note, s.pushed(note))
	same, newest := s.same("store"), s.now
	s.must(0, "and be held there", "rollback", "--reason", "slow")
	s.returns(s.before)
	s.waits("hold", newest.note, "slow")
	s.restart()
	s.waits("hold", newest.note, "slow")
	s.crash()
	s.waits("hold", newest.note, "slow")
	s.innocent(newest.digest)
	s.must(0, "released", "release", "--wait")
	s.returns(newest)
	same()
	return "the one before runs, until release"
}

// rollbackWithoutAnAgent names a revision, while no agent runs, and a commit while one does.
func rollbackWithoutAnAgent(s *steered) string {
	same, newest, older := s.same("store"), s.now, s.before
	s.kill()
	s.must(0, "No agent is running on this node", "rollback", older.digest[:12])
	s.returns(older)
	s.start()
	s.up()
	s.waits("hold", newest.note, "rollback requested")
	s.must(0, "and be held there", "rollback", newest.commit[:12])
	s.returns(newest)
	s.must(0, "Unchanged", "sync", "--wait")
	s.must(0, "released", "release", "--wait")
	s.mustRun(newest.note)
	same()
	return "goes there and back"
}

// rollbackToUnhealthy goes to a revision that is unhealthy by now: the node returns, and stays held.
func rollbackToUnhealthy(s *steered) string {
	same, newest, older := s.same("store"), s.now, s.before
	s.cripple(older.note)
	s.must(3, "was rolled back", "rollback", older.digest)
	s.returns(newest)
	s.restart()
	s.must(4, "is blocked", "sync", "--wait")
	if s.holds().Node == nil || s.holds().Node.Revision != older.digest {
		s.Errorf("the node is not held there any more: %+v", s.holds())
	}
	s.must(4, "perch retry", "rollback", older.digest)
	s.cure(older.note)
	s.must(0, "unblocked ", "retry", older.digest[:12], "--wait")
	s.returns(older)
	s.must(0, "released", "release", "--wait")
	s.returns(newest)
	same()
	return "rolled back, held; after retry it runs"
}
