package fleetview

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
)

func TestReport_NamesASoakOnlyWhileANodeWaitsForIt(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(second *fleet.Member)
		isAwaited bool
	}{
		"both nodes return":                    {func(m *fleet.Member) { m.Place.IsReturn = true }, false},
		"the second node has to wait":          {func(*fleet.Member) {}, true},
		"the second returns to another commit": {func(m *fleet.Member) { m.Place.IsReturn, m.DesiredCommit = true, oldCommit }, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := groups(func(m *fleet.Member) { runs(m); m.RunningSince = ago(time.Minute) })
			f.Members[0].Place.IsReturn = true
			test.change(&f.Members[1])
			r := NewReport(f)
			if reason := find(t, r, "w-1").Reason; !strings.Contains(reason, "next in line") {
				t.Errorf("the returning node waits with %q", reason)
			}
			if strings.Contains(r.Summary, "is soaking") != test.isAwaited {
				t.Errorf("got %q, want a soak: %t", r.Summary, test.isAwaited)
			}
		})
	}
}
