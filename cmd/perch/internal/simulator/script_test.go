package simulator

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// The simulated kubelet is true to the real one as far as perch can tell: both go through one script, and perch says the same of both.
func TestASimulatedNodeFaresAsARealOne(t *testing.T) {
	script, err := os.ReadFile("testdata/script.txt")
	if err != nil {
		t.Fatal(err)
	}
	l := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, l, start{nodes: 1, content: content{"web": "1"}}, true)
		defer w.end()
		n := w.nodes[0]
		newest := n.outcome(state.Record{})
		for line := range strings.Lines(string(script)) {
			outcome, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
			version, step, _ := strings.Cut(rest, " ")
			if outcome == "#" {
				continue
			}
			n.play(step)
			newest = n.outcome(newest)
			runs, _ := n.kubelet.RunningManifest("web.yaml")
			if got := versionOf(runs); string(newest.Outcome) != outcome || got != version {
				t.Fatalf("%s: %s, and version %s runs; want %s and %s\n%s", step, newest.Outcome, got, outcome, version, w.told())
			}
		}
	})
}

// play does one step of the script.
func (n *simNode) play(step string) {
	w := n.world
	what, version, _ := strings.Cut(strings.TrimSuffix(step, ", and the agent dies"), " ")
	switch what {
	case "push":
		w.content = content{"web": strings.Replace(version, ", which is unhealthy", ":bad", 1)}
		w.push(step)
		n.ask()
	case "edit":
		n.edit("web", "hand")
	case "roll":
		n.operate(n.requestRollback())
	case "release":
		n.operate(n.steer().Release(""))
	default:
		w.t.Fatalf("the script has an unknown step: %s", step)
	}
	if strings.HasSuffix(step, "dies") {
		for stored := (state.State{}); stored.InProgress == nil; stored, _ = state.Read(n.state()) {
			time.Sleep(time.Second)
		}
		n.mutex.Lock()
		n.die()
		n.mutex.Unlock()
	}
}

// outcome waits until a change has ended that began after another one.
func (n *simNode) outcome(before state.Record) state.Record {
	for range 600 {
		time.Sleep(time.Second)
		stored, err := state.Read(n.state())
		if last := len(stored.Records) - 1; err == nil && stored.InProgress == nil && last >= 0 && stored.Records[last].Started.After(before.Started) {
			return stored.Records[last]
		}
	}
	n.world.t.Fatalf("nothing came of it\n%s", n.world.told())
	return before
}
