package rollout

import (
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
)

// planWrites returns the remaining changes of an installation. The clients of the API server go first only if it was
// healthy when the change began, because they cannot start without it. A rollback and a fix restore it first.
func (in installation) planWrites(scan manifestdir.Scan) []manifestdir.Change {
	wasAPIServerHealthy := in.Policy().NeedsBaseline && in.Baseline[manifestset.FindAPIServerFile(in.FromManifests)] == ""
	if wasAPIServerHealthy && !in.IsRollingBack() && len(in.ReplacedDigests) == 0 {
		return scan.PlanClientsFirst(in.set, in.leftover)
	}
	return scan.Plan(in.set, in.leftover)
}
