package mounts

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Drift describes how the files that Pods mount differ from the desired ones.
type Drift struct {
	Path        string
	Pods        []string
	Differences []string
	Edits       []volumes.Edit // Edits is set only in a Preview.
	KeepReason  string         // KeepReason explains why the drift is kept. It is empty if the drift is repaired.
}

func (d Drift) String() string {
	return fmt.Sprintf("%s, which %s: %s", d.Path, describePods(d.Pods), listDifferences(d.Differences))
}

func (v *Manager) newVolumeDrift(m mount, differences []string) Drift {
	return Drift{Path: v.config.Dir.Path(m.digest), Pods: m.pods, Differences: differences}
}

func listDifferences(differences []string) string {
	const maxListed = 10
	if len(differences) <= maxListed {
		return strings.Join(differences, ", ")
	}
	return fmt.Sprintf("%s, and %d more", strings.Join(differences[:maxListed], ", "), len(differences)-maxListed)
}

// driftPolicy determines which edits of mounted files are kept, by the same rules as for manifests.
type driftPolicy struct {
	holds      state.Holds
	reportOnly bool
	// isForced is true if an operator has requested that even the edits that repair a Pod be undone.
	isForced bool
}

// reasonToKeep returns the reason why drift in a volume is kept, or an empty string. A hold on any Pod that mounts the
// volume keeps the drift.
func (p driftPolicy) reasonToKeep(m mount) string {
	if hold := p.holds.Node; hold != nil {
		return fmt.Sprintf("this node is %s; %s", hold, hold.ReleaseHint())
	}
	if held := p.holds.FilterHeld(m.pods); len(held) > 0 {
		pods, hint := p.holds.DescribePods(held)
		return fmt.Sprintf("it affects Pod %s; %s", pods, hint)
	}
	if p.reportOnly {
		return "this node has `drift: report`; a new revision or `perch sync --repair-drift` undoes it"
	}
	return ""
}

// findReasonToKeep is like reasonToKeep, but also keeps the edits of a volume whose Pod has stopped working without them.
func (v *Manager) findReasonToKeep(policy driftPolicy, m mount) string {
	if reason := policy.reasonToKeep(m); reason != "" || policy.isForced || !v.config.Edits.IsMountedByBrokenPod(m.digest) {
		return reason
	}
	if volume, err := v.config.Store.LoadVolume(m.digest); err == nil && !v.config.Dir.IsEdited(volume) {
		return "" // A missing file is no repair, and the Pod would not survive its next restart.
	}
	scan, err := v.config.ManifestDir.Scan()
	isUnsafe := func(pod render.Manifest) bool {
		return slices.Contains(m.pods, pod.String()) && !v.config.Edits.AreMountedFilesSafe(pod)
	}
	if err != nil || slices.ContainsFunc(scan.Pods(), isUnsafe) {
		return ""
	}
	return string(edits.ReasonBroken)
}

// HasEditedFiles reports whether a volume of a Pod has drifted, or may have.
func (v *Manager) HasEditedFiles(m render.Manifest) bool {
	return slices.ContainsFunc(WithVolumes(v.config.Store, m).Volumes, func(volume configmap.Directory) bool {
		differences, _, err := v.config.Dir.Differences(volume)
		return err != nil || len(differences) > 0
	})
}

// saveEdits keeps a copy of the edited files of a volume's ConfigMaps. Secrets must not leave the volumes directory.
func (v *Manager) saveEdits(volume configmap.Directory) {
	edited, _ := v.config.Dir.Edits(volume) // The repair reports the error.
	for _, edit := range edited {
		v.config.Edits.Save(path.Join(v.config.Dir.Path(volume.Digest()), edit.Path), edit.Actual, "")
	}
}

func (v *Manager) editWarnings() (warnings []state.Warning) {
	for _, drift := range v.keptEdits {
		problem := fmt.Sprintf("a manual edit of the files that %s is kept, because %s", describePods(drift.Pods), drift.KeepReason)
		warnings = append(warnings, state.NewWarnings(state.WarningEdit, lifecycle.Advice{Problem: problem, Fix: edits.Advice})...)
	}
	return warnings
}

// Repair repairs drift in mounted files without restarting any Pod, and returns the drift that is kept. With putBack, only a
// hold keeps it. Failures become warnings.
func (v *Manager) Repair(putBack bool) []Drift {
	v.failures = nil
	v.keptEdits = nil
	if !v.config.Store.HasVolumes() {
		return nil
	}
	if err := v.protectVolumes(); err != nil {
		v.addFailure("failed to restrict access to the files of ConfigMaps and Secrets", err)
	}
	active, _ := v.activeMounts() // The sync reports an unreadable manifest directory.
	policy := driftPolicy{holds: v.config.Store.Holds(), reportOnly: v.config.ReportDrift && !putBack, isForced: putBack}
	var kept []Drift
	for _, m := range active {
		reason := v.findReasonToKeep(policy, m)
		differences, err := v.writeMount(m, reason)
		switch {
		case err != nil && !v.config.Dir.Has(m.digest):
			v.addFailure(fmt.Sprintf("the files that %s are missing and cannot be restored, so containers will fail when they restart", describePods(m.pods)), err)
		case err != nil:
			v.addFailure(fmt.Sprintf("the files that %s cannot be restored", describePods(m.pods)), err)
		case len(differences) > 0:
			drift := v.newVolumeDrift(m, differences)
			drift.KeepReason = reason
			kept = append(kept, drift)
			if reason == string(edits.ReasonBroken) {
				v.keptEdits = append(v.keptEdits, drift)
			}
		}
	}
	return kept
}

func (v *Manager) addFailure(problem string, err error) {
	v.failures = append(v.failures, lifecycle.Advice{Problem: problem, Detail: strings.ReplaceAll(err.Error(), "\n", "; ")})
}

// volumeWarnings reports the failures of the last Repair.
func (v *Manager) volumeWarnings() []state.Warning {
	return state.NewWarnings(state.WarningVolumes, v.failures...)
}

// PreviewDrift returns all drift in mounted files, and writes nothing.
func (v *Manager) PreviewDrift(isReportOnly bool) []Drift {
	active, _ := v.activeMounts() // The preview reports an unreadable manifest directory.
	policy := driftPolicy{holds: v.config.Store.Holds(), reportOnly: isReportOnly}
	var all []Drift
	for _, m := range active {
		volume, err := v.config.Store.LoadVolume(m.digest)
		if err != nil {
			continue // There is nothing to compare with.
		}
		differences, isMissing, err := v.config.Dir.Differences(volume)
		if err != nil {
			differences = []string{err.Error()}
		}
		if len(differences) == 0 {
			continue
		}
		drift := v.newVolumeDrift(m, differences)
		if !isMissing {
			drift.KeepReason = v.findReasonToKeep(policy, m)
			drift.Edits, _ = v.config.Dir.Edits(volume) // Differences has returned the same error.
		}
		all = append(all, drift)
	}
	return all
}
