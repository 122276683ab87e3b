package rollout_test

import (
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Who asks beforehand hears all that speaks against a revision; who applies it, what comes first.
func TestAPreviewSaysAllThatKeepsARevisionFromBeingBegun(t *testing.T) {
	m := newMachine(t)
	runs := revision("c1", "etcd="+etcd37)
	m.apply(runs, lifecycle.Confirmed)
	next := opensIn(t, 5, revision("c2", "etcd="+etcd36))
	stored := m.Store.State()
	stored.Reject(state.Rejection{Origin: next.Origin, Reason: "it crashes", RejectedAt: time.Now()})
	if err := m.Store.Save(stored); err != nil {
		t.Fatal(err)
	}
	m.hold(holdNode)
	against := func(next state.Revision) (who []string) {
		t.Helper()
		p, err := m.Preview(t.Context(), next, false)
		if err != nil {
			t.Fatal(err)
		}
		for _, no := range p.Objections {
			word := " waits"
			if no.Refusal != nil {
				word = " refuses"
			}
			who = append(who, no.Check+word)
		}
		return who
	}
	if got, want := against(next), []string{"blocked refuses", "hold waits", "window waits", "guard refuses"}; !slices.Equal(got, want) {
		t.Errorf("against it are %q, want %q", got, want)
	}
	has(t, m.apply(next, lifecycle.Refused), "it crashes")
	if got := against(runs); got != nil {
		t.Errorf("against what runs are %q", got)
	}
	if m.files() != "etcd.yaml="+etcd37 {
		t.Errorf("the folder holds %s", m.files())
	}
}
