//go:build e2e

package singlenode

import (
	"os"
	"time"
)

// steeredForward is what is done while a change goes forward: between its record and its first write, while its first Pod is not ready
// and its second one is not written, and in its soak.
func steeredForward(s *steered) {
	for _, end := range []string{"kill", "SIGTERM"} {
		s.cell("begun", end, func(s *steered) string {
			note := s.next()
			s.web(note)
			commit := s.pushed(note)
			s.untilEvery(time.Millisecond, time.Minute, "it is on record", func() bool { return s.disk().InFlight != nil })
			s.again(end)
			s.lands(note, commit)
			return "finished by the next start"
		})
		s.cell("forward", end, func(s *steered) string {
			next := s.forward(s.store)
			s.again(end)
			s.health.set(next.note, false)
			s.lands(next.note, next.commit)
			return "finished by the next start"
		})
		s.cell("soak", end, func(s *steered) string {
			same, next := s.same("store"), s.soaking()
			s.again(end)
			s.lands(next.note, next.commit)
			same()
			return "finished by the next start"
		})
	}
	s.cell("forward", "hold", func(s *steered) string { return heldInFlight(s, s.forward(s.store)) })
	s.cell("soak", "hold", func(s *steered) string { return heldInFlight(s, s.soaking()) })
	s.cell("forward", "hold file, hold --pod", heldByFileInFlight)
	s.cell("forward", "release, retry", func(s *steered) string { return undisturbed(s, s.forward(s.store)) })
	s.cell("soak", "release, retry", func(s *steered) string { return undisturbed(s, s.soaking()) })
	rollbacksInFlight(s)
}

// again ends the agent in one of two ways, and starts it.
func (s *steered) again(end string) {
	s.Helper()
	if end == "kill" {
		s.crash()
	} else {
		s.restart()
	}
}

// soaking pushes a good change of web, and returns when it is ready and not confirmed yet.
func (s *steered) soaking() past {
	s.Helper()
	next := s.forward()
	s.health.set(next.note, false)
	s.untilEvery(20*time.Millisecond, time.Minute, next.note+" is ready", func() bool { return s.runs(next.note, true) })
	if s.disk().InFlight == nil {
		s.Fatal("it was confirmed without a soak")
	}
	return next
}

// heldInFlight holds the node in the middle: what is under way lands, and nothing else is begun.
func heldInFlight(s *steered, next past) string {
	s.must(0, "a change in progress will still finish or roll back", "hold")
	s.crash()
	if now := s.disk(); now.InFlight == nil || now.turningBack() {
		s.Errorf("it does not go on: %s", s.summary())
	}
	s.health.set(next.note, false)
	s.lands(next.note, next.commit)
	same := s.same("web", "store")
	later := s.next()
	s.web(later)
	commit := s.pushed(later)
	s.waits("hold", later, "held")
	s.restart()
	s.waits("hold", later, "held")
	same()
	s.must(0, "released", "release", "--wait")
	s.lands(later, commit)
	return "lands; then nothing is begun"
}

func heldByFileInFlight(s *steered) string {
	next := s.forward(s.store)
	if err := os.WriteFile(s.holdFile(), nil, 0o600); err != nil {
		s.Fatal(err)
	}
	s.must(0, "held", "hold", "--pod", "store")
	s.restart()
	s.health.set(next.note, false)
	s.lands(next.note, next.commit)
	same := s.same("web", "store")
	later := s.next()
	s.web(later)
	s.store()
	commit := s.pushed(later)
	s.waits("hold", later, s.holdFile())
	if err := os.Remove(s.holdFile()); err != nil {
		s.Fatal(err)
	}
	s.waits("podHold", later, "kube-system/store")
	same()
	s.must(0, "released", "release", "--pod", "store", "--wait")
	s.lands(later, commit)
	return "lands; then nothing is begun"
}

// undisturbed releases and retries what is neither held nor rolled back.
func undisturbed(s *steered, next past) string {
	s.must(4, "not held", "release")
	s.must(0, "nothing was rolled back", "retry")
	same, attempt := s.same("web"), s.disk().Attempt
	s.health.set(next.note, false)
	time.Sleep(time.Second) // for what must not happen
	if now := s.disk(); now.InFlight == nil || now.turningBack() || now.Attempt != attempt {
		s.Errorf("it was disturbed: %s", s.summary())
	}
	same()
	s.lands(next.note, next.commit)
	return "not disturbed"
}
