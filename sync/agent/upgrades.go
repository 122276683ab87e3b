package agent

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/sync/state"
)

// repairUpgrades restores the settings from Git in the manifests that a tool such as kubeadm has replaced.
func (a *Agent) repairUpgrades() {
	if !a.ReportDrift {
		a.Rollout.UpgradeRepairer().Repair()
	}
}

// newUpgradeWatch returns the function that the directory watcher calls after each change. It does not use the loop,
// which may be blocked for minutes.
func (a *Agent) newUpgradeWatch() func() {
	if a.ReportDrift {
		return func() {}
	}
	return a.Rollout.UpgradeRepairer().RepairConcurrently
}

// undoCrashingRepairs puts back the tool's manifest for each repaired Pod that crashes and has never worked, and reports
// whether there was one.
func (a *Agent) undoCrashingRepairs(context.Context) (hasUndone bool) {
	if a.ReportDrift {
		return false
	}
	for _, manifest := range a.pods.tracker.findSteadyPods(a.pods.checkedAt) {
		a.Rollout.UpgradeRepairer().ConfirmRepair(manifest)
	}
	for _, manifest := range a.pods.tracker.findCrashingPods() {
		hasUndone = a.Rollout.UpgradeRepairer().UndoRepair(manifest) || hasUndone
	}
	return hasUndone
}

// filterUpgradeWarnings returns the warnings that the fleet shows about upgrades.
func filterUpgradeWarnings(warnings []state.Warning) []state.Warning {
	return slices.DeleteFunc(slices.Clone(warnings), func(w state.Warning) bool { return w.Kind != state.WarningUpgrade })
}
