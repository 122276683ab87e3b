package rollout

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Drift is how the folder differs from what perch has put there.
type Drift struct {
	Changes  []string          // a sentence each, in a stable order
	Versions []string          // those of them that are versions of the control plane, which are not put right
	Foreign  map[string]string // files that are not perch's, and what each is
}

// Drift compares the folder with the confirmed revision. It returns nothing during a change.
func (r *Rollout) Drift(ctx context.Context) (Drift, error) {
	if r.inProgress() != nil {
		return Drift{}, nil
	}
	own, err := r.own()
	if err != nil {
		return Drift{}, err
	}
	ours := own.Manifests
	scan, err := r.Dir.Scan()
	if err != nil {
		return Drift{}, err
	}
	r.Node.Notice(ctx, scan.Pods())
	drift := Drift{Foreign: scan.Foreign(ours)}
	versions := changedVersions(scan, ours)
	for _, version := range versions {
		drift.Versions = append(drift.Versions, version.String())
	}
	drift.Changes = slices.Clone(drift.Versions)
	said := map[string]bool{} // a file that makes way for another one has two changes
	for _, change := range scan.Plan(activeManifests(scan, besideVersions(ours, versions), false), standInsOf(ours)) {
		if !said[change.File] {
			drift.Changes = append(drift.Changes, describe(change))
		}
		said[change.File] = true
	}
	return drift, nil
}

// describe says how a file was edited, given the change that would undo the edit.
func describe(change manifestdir.Change) string {
	switch {
	case change.Action == manifestdir.Add:
		return fmt.Sprintf("%s of Pod %s is gone", change.File, change.Pod())
	case change.Old == nil:
		return fmt.Sprintf("%s of Pod %s is no manifest of a Pod any more", change.File, change.Pod())
	case change.Old.String() != change.Pod():
		return fmt.Sprintf("%s of Pod %s defines Pod %s now", change.File, change.Pod(), change.Old)
	default:
		return fmt.Sprintf("%s of Pod %s has another content", change.File, change.Pod())
	}
}
