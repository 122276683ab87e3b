//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// What the simulator takes a kubelet for is what a kubelet does: a real node goes through the script of the simulated one, and perch says the same of both.
func TestARealNodeFaresAsASimulatedOne(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("../../../cmd/perch/internal/simulator/testdata/script.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := newSteered(t, "script", afterWeb, nil)
	newest := s.outcome(diskRecord{})
	for line := range strings.Lines(string(script)) {
		outcome, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		version, step, _ := strings.Cut(rest, " ")
		if outcome == "#" {
			continue
		}
		s.tl.Add("test   === %s", step)
		s.play(step)
		if newest = s.outcome(newest); newest.Outcome != outcome {
			t.Fatalf("%s: %s, want %s", step, newest.Outcome, outcome)
		}
		s.mustRun("v" + version)
	}
}

// play does one step of the script.
func (s *steered) play(step string) {
	s.Helper()
	what, version, _ := strings.Cut(strings.TrimSuffix(step, ", and the agent dies"), " ")
	switch what {
	case "push":
		version, unhealthy := strings.CutSuffix(version, ", which is unhealthy")
		s.health.set("v"+version, unhealthy)
		s.web("v" + version)
		commit := s.pushed(step)
		if strings.HasSuffix(step, "dies") {
			s.untilEvery(20*time.Millisecond, time.Minute, "it is begun", func() bool { f := s.disk().InFlight; return f != nil && f.To.Commit == commit })
			s.kill()
			s.start()
		}
	case "edit":
		if err := os.WriteFile(filepath.Join(s.n.ManifestDir, "web.yaml"), []byte(strings.Replace(s.manifests()["web.yaml"], "--note=", "--note=hand-", 1)), 0o600); err != nil {
			s.Fatal(err)
		}
	case "roll":
		args := []string{"rollback"}
		// After a revert or a failed push, the command asks for the commit.
		_, preview := s.perch("rollback", "--dry-run")
		if named := regexp.MustCompile("run `perch rollback (\\w+)`").FindStringSubmatch(preview); named != nil {
			args = append(args, named[1])
		}
		s.must(0, "", args...)
	case "release":
		s.must(0, "", "release")
	default:
		s.Fatalf("the script has an unknown step: %s", step)
	}
}

// outcome waits until a change has ended that began after another one.
func (s *steered) outcome(before diskRecord) (newest diskRecord) {
	s.Helper()
	s.untilEvery(50*time.Millisecond, 4*time.Minute, "a change has ended", func() bool {
		state := s.disk()
		if last := len(state.Records) - 1; last >= 0 {
			newest = state.Records[last]
		}
		return state.InFlight == nil && newest.Started.After(before.Started)
	})
	return newest
}
