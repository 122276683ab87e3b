//go:build e2e

package singlenode

import (
	"strings"
	"time"
)

// steeredWhilePulling is what is done while the registry is slow.
func steeredWhilePulling(s *steered) {
	s.registry.Delay(5 * time.Second)
	s.cell("images are pulled", "kill", func(s *steered) string {
		same, next := s.same("web", "store"), s.pulling()
		s.crash()
		same()
		s.lands(next.note, next.commit)
		return "pulled again, and it goes"
	})
	s.cell("images are pulled", "release, retry", func(s *steered) string {
		next := s.pulling()
		s.must(4, "not held", "release")
		s.must(0, "nothing was rolled back", "retry")
		s.lands(next.note, next.commit)
		return "not disturbed"
	})
	heldWhilePulling(s)
	s.cell("images are pulled", "rollback", func(s *steered) string {
		same, next, before := s.same("store"), s.pulling(), s.before
		s.must(0, "and be held there", "rollback", before.digest)
		s.returns(before)
		s.waits("hold", next.note, "rollback requested")
		s.must(0, "released", "release", "--wait")
		s.lands(next.note, next.commit)
		same()
		return "the one before runs, until release"
	})
	s.registry.Delay(0)
	s.cell("images cannot be had", "retry", retriedImages)
}

// heldWhilePulling holds what was not begun yet: that its images are being pulled begins nothing.
func heldWhilePulling(s *steered) {
	for action, waits := range map[string]string{"hold": "hold", "hold --pod web": "podHold"} {
		s.cell("images are pulled", action, func(s *steered) string {
			same, next := s.same("web", "store"), s.pulling()
			s.must(0, "held", strings.Fields(action)...)
			s.waits(waits, next.note, "held")
			s.restart()
			s.waits(waits, next.note, "held")
			same()
			s.must(0, "released", strings.Fields(strings.Replace(action, "hold", "release", 1)+" --wait")...)
			s.lands(next.note, next.commit)
			return "waits although its images are there"
		})
	}
}

func retriedImages(s *steered) string {
	s.registry.Down()
	same, next := s.same("web", "store"), s.pulling()
	s.must(4, "connection refused", "sync", "--wait")
	same()
	if err := s.registry.Up(); err != nil {
		s.Fatal(err)
	}
	s.must(0, "image pulls will be retried", "retry", "--wait")
	s.lands(next.note, next.commit)
	return "asked for at once"
}

// pulling pushes a change of web's image, and returns when it is asked for.
func (s *steered) pulling() past {
	s.Helper()
	note := s.next()
	image := s.registry.Address + "/app:" + note
	if err := s.registry.Push(s.n.App(image, note)); err != nil {
		s.Fatal(err)
	}
	s.web(note, "perch.test/app:1", image)
	commit := s.pushed(note)
	s.untilEvery(20*time.Millisecond, time.Minute, "its image is asked for", func() bool {
		return s.registry.Pulls(image) > 0 || strings.Contains(s.lastSync().Error, image)
	})
	return past{note: note, commit: commit}
}
