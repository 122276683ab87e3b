package rollout

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// VolumeDrift describes how the files that Pods mount differ from the desired ones.
type VolumeDrift struct {
	Path        string
	Pods        []string
	Differences []string
	Edits       []volumes.Edit // set only in a Preview
	KeptBecause string         // why the drift is left in place; empty if it is undone
}

func (d VolumeDrift) String() string {
	return fmt.Sprintf("%s, which %s: %s", d.Path, describePods(d.Pods), listDifferences(d.Differences))
}

func (v volumeManager) newVolumeDrift(m mount, differences []string) VolumeDrift {
	return VolumeDrift{Path: v.Dir.Path(m.digest), Pods: m.pods, Differences: differences}
}

func listDifferences(differences []string) string {
	const maxListed = 10
	if len(differences) <= maxListed {
		return strings.Join(differences, ", ")
	}
	return fmt.Sprintf("%s, and %d more", strings.Join(differences[:maxListed], ", "), len(differences)-maxListed)
}

// driftPolicy decides which edits of mounted files stay, by the same rules as for manifests.
type driftPolicy struct {
	holds  state.Holds
	report bool
}

// reasonToKeep returns why drift in a volume stays, or an empty string. A hold on any of the Pods that share a volume keeps it.
func (p driftPolicy) reasonToKeep(m mount) string {
	if hold := p.holds.Node; hold != nil {
		return fmt.Sprintf("this node is %s; %s", hold, howToRelease(*hold))
	}
	if held := p.holds.Among(m.pods); len(held) > 0 {
		pods, release := heldPods(p.holds, held)
		return fmt.Sprintf("it affects Pod %s; %s", pods, release)
	}
	if p.report {
		return "this node has `drift: report`; a new revision or `perch sync --put-back` undoes it"
	}
	return ""
}

func (v volumeManager) repairDrift(putBack bool) []VolumeDrift {
	v.failures = nil
	if !v.store.HasVolumes() {
		return nil
	}
	if err := v.protectVolumes(); err != nil {
		v.failures = append(v.failures, fmt.Errorf("the files of ConfigMaps and Secrets cannot be protected: %w", err))
	}
	active, _ := v.activeMounts() // The sync reports an unreadable staticPodPath.
	policy := driftPolicy{holds: v.store.Holds(), report: v.ReportDrift && !putBack}
	var kept []VolumeDrift
	for _, m := range active {
		reason := policy.reasonToKeep(m)
		differences, err := v.writeMount(m, reason != "")
		switch {
		case err != nil && !v.Dir.Has(m.digest):
			v.failures = append(v.failures,
				fmt.Errorf("the files that %s are missing and cannot be restored, so containers will fail when they restart: %w", describePods(m.pods), err))
		case err != nil:
			v.failures = append(v.failures, fmt.Errorf("the files that %s cannot be restored: %w", describePods(m.pods), err))
		case len(differences) > 0:
			drift := v.newVolumeDrift(m, differences)
			drift.KeptBecause = reason
			kept = append(kept, drift)
		}
	}
	return kept
}

// volumeWarnings reports the failures of the last RepairVolumes.
func (v volumeManager) volumeWarnings() []state.Warning {
	var warnings []state.Warning
	for _, err := range v.failures {
		warnings = append(warnings, state.Warning{Kind: state.WarningVolumes, Message: strings.ReplaceAll(err.Error(), "\n", "; ")})
	}
	return warnings
}

// previewVolumeDrift returns all drift in mounted files, and writes nothing.
func (v volumeManager) previewVolumeDrift(o Options) []VolumeDrift {
	active, _ := v.activeMounts() // The preview reports an unreadable staticPodPath.
	policy := driftPolicy{holds: v.store.Holds(), report: o.LeaveDrift}
	var all []VolumeDrift
	for _, m := range active {
		folder, err := v.store.Volume(m.digest)
		if err != nil {
			continue // There is nothing to compare with.
		}
		differences, isMissing, err := v.Dir.Differences(folder)
		if err != nil {
			differences = []string{err.Error()}
		}
		if len(differences) == 0 {
			continue
		}
		drift := v.newVolumeDrift(m, differences)
		if !isMissing {
			drift.KeptBecause = policy.reasonToKeep(m)
			drift.Edits, _ = v.Dir.Edits(folder) // Differences has returned the same error.
		}
		all = append(all, drift)
	}
	return all
}
