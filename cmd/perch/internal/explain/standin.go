package explain

import (
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
)

// StandInReason explains why a Pod is stopped although it is still in the repository.
const StandInReason = "becomes a stand-in, which runs only while the regular Pod cannot"

func isStandIn(m *render.Manifest) bool {
	return m != nil && standin.IsStandIn(m.Pod)
}

// isStandby reports whether a change only prepares a stand-in without running it. A stand-in whose manifest is already
// in the manifest directory is running.
func isStandby(change manifestdir.Change) bool {
	isRunning := isStandIn(change.Old) && change.Old.Stamp != render.Stamp{}
	return isStandIn(change.New) && !isRunning
}
