package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
)

// Drift describes how the manifest directory differs from the confirmed revision.
type Drift struct {
	// Changes describes each difference in one sentence, in a stable order.
	Changes []string
	// Versions lists the entries of Changes that are manual upgrades of the control plane, which are not repaired.
	Versions []string
	// Kept lists the entries of Changes that are kept edits.
	Kept []string
	// HasEditedPod is true if one of the other entries is a manifest that still defines a Pod.
	HasEditedPod bool
	// Missing holds the confirmed manifests whose Pods no file defines any longer.
	Missing render.Manifests
	// Unmanaged maps the name of each unmanaged file to a description of its content.
	Unmanaged map[string]string
}

// DetectDrift compares the manifest directory with the confirmed revision. It reports no drift during a change.
func (r *Rollout) DetectDrift(ctx context.Context) (Drift, error) {
	if r.ledger.OpenChange() != nil {
		return Drift{}, nil
	}
	revision, err := r.ledger.OwnedRevision()
	if err != nil {
		return Drift{}, err
	}
	owned := revision.Manifests
	scan, err := r.dir.Scan()
	if err != nil {
		return Drift{}, err
	}
	r.node.ObserveKubelet(ctx, scan.Pods())
	drift := Drift{Unmanaged: scan.UnmanagedFiles(owned), Missing: manifestset.FindMissing(owned, scan.Pods())}
	upgrades := upgraderepair.Find(scan, owned)
	for _, upgrade := range upgrades {
		drift.Versions = append(drift.Versions, upgrade.String())
	}
	drift.Changes = slices.Clone(drift.Versions)
	kept := r.edits.find(scan)
	seen := map[string]bool{} // A file that is removed temporarily for another Pod has two changes.
	for _, change := range scan.Plan(manifestset.Active(scan, upgraderepair.Without(owned, upgrades), false), manifestset.StandIns(owned)) {
		if seen[change.File] {
			continue
		}
		seen[change.File] = true
		drift.Changes = append(drift.Changes, describeEdit(change))
		if kept.Of(change.File) != nil {
			drift.Kept = append(drift.Kept, describeEdit(change))
		} else if change.Old != nil {
			drift.HasEditedPod = true
		}
	}
	return drift, nil
}

// describeEdit describes a manual edit, given the change that would undo it.
func describeEdit(change manifestdir.Change) string {
	switch {
	case change.Action == manifestdir.Add:
		return fmt.Sprintf("%s of Pod %s is missing", change.File, change.Pod())
	case change.Old == nil:
		return fmt.Sprintf("%s of Pod %s is no longer a Pod manifest", change.File, change.Pod())
	case change.Old.String() != change.Pod():
		return fmt.Sprintf("%s of Pod %s now defines Pod %s", change.File, change.Pod(), change.Old)
	default:
		return fmt.Sprintf("%s of Pod %s was modified", change.File, change.Pod())
	}
}
