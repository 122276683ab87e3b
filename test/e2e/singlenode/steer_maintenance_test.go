//go:build e2e

package singlenode

import (
	"fmt"
	"time"
)

// window writes a fleet file with a maintenance window of a minute.
func (s *steered) window(opens time.Time) {
	s.Helper()
	opens = opens.UTC()
	s.put("perch.yaml", fmt.Sprintf(`apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: node
  nodeSelector: {}
windows:
- {nodeSelector: {}, schedule: "%d %d * * *", duration: 1m}
`, opens.Minute(), opens.Hour()))
}

// steeredByWindows is a node outside of its maintenance window: what waits, and what does not.
func steeredByWindows(s *steered) {
	s.cell("closed window", "push", func(s *steered) string {
		same, note := s.same("web", "store"), s.next()
		s.window(time.Now().Add(5 * time.Hour))
		s.web(note)
		s.pushed(note)
		s.waits("window", note, "is waiting for a maintenance window, which opens at")
		s.crash()
		s.waits("window", note, "is waiting for a maintenance window, which opens at")
		same()
		return "waits, visibly"
	})
	s.cell("closed window", "rollback", func(s *steered) string {
		newest, before, note := s.now, s.before, s.next()
		s.must(0, "and be held there", "rollback", before.digest)
		s.returns(before)
		s.must(0, "and be held there", "rollback", newest.digest)
		s.returns(newest)
		s.must(4, "released", "release", "--wait")
		s.web(note)
		s.pushed(note)
		s.waits("window", note, "is waiting for a maintenance window")
		return "passes; what is released waits"
	})
	s.cell("closed window", "fix of a degraded node", func(s *steered) string {
		s.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeSelector: {}\n")
		same := s.same("store")
		s.degrade()
		s.window(time.Now().Add(5 * time.Hour))
		note := s.next()
		s.web(note)
		s.lands(note, s.pushed(note))
		same()
		return "passes"
	})
	s.cell("closed window", "it opens", theWindowOpens)
}

// theWindowOpens waits for it: what waited is begun then, by itself.
func theWindowOpens(s *steered) string {
	same, note := s.same("store"), s.next()
	opens := time.Now().Add(30 * time.Second).Truncate(time.Minute).Add(time.Minute)
	s.window(opens)
	s.web(note)
	commit := s.pushed(note)
	s.waits("window", note, opens.UTC().Format("15:04"))
	if until := s.lastSync().Waits.Until; !until.Equal(opens) {
		s.Errorf("it waits until %s, want %s", until, opens)
	}
	s.lands(note, commit)
	state := s.disk()
	if began := state.last().Started; began.Before(opens.Truncate(time.Second)) || began.After(opens.Add(time.Minute)) {
		s.Errorf("it was begun at %s, and the window opened at %s", began, opens)
	}
	same()
	return "goes by itself"
}
