package explain

import (
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
)

// StandIn says why a Pod ends that the repository still names.
const StandIn = "becomes a stand-in, which starts only while the normal Pod cannot run"

func isStandIn(m *render.Manifest) bool {
	if m == nil {
		return false
	}
	_, is := standin.Of(m.Pod)
	return is
}

// rests reports whether a change only makes a stand-in ready. One that is in place runs.
func rests(change manifestdir.Change) bool {
	runs := isStandIn(change.Old) && change.Old.Stamp != render.Stamp{}
	return isStandIn(change.New) && !runs
}
