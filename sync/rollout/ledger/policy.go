package ledger

import "github.com/perch-gitops/perch/sync/state"

// Policy lists the safeguards that apply to one kind of change.
type Policy struct {
	// NeedsSlot makes the change wait for a rollout slot.
	NeedsSlot bool
	// NeedsWindow makes the change wait for a maintenance window.
	NeedsWindow bool
	// NeedsRehearsal makes the change test the Pods that it will start beside the running ones first.
	NeedsRehearsal bool
	// Snapshot determines whether etcd's data is saved before the change stops a member.
	Snapshot SnapshotPolicy
	// NeedsBaseline makes the change record which Pods were unhealthy before it began.
	NeedsBaseline bool
	// NeedsLeaders makes the change leave a working leader for each controller manager or scheduler that it restarts.
	NeedsLeaders bool
	// NeedsWorkingCluster makes a reversible change keep the control-plane endpoint, admission and the agent's access working.
	NeedsWorkingCluster bool
	// WaitsBeforeWrite repeats the checks of etcd's quorum and of the peers before each write that stops etcd or the API
	// server. The preflight checks run them for every kind. Without it, a write only counts etcd's votes, as a rollback does.
	WaitsBeforeWrite bool
	// CanUpdateInPlace lets the kubelet keep a Pod if only its images change.
	CanUpdateInPlace bool
	// CanRollBack makes a failed change return to the revision from which it started.
	canRollBack bool
	// CanBeAbandoned ends the change without a result if it has to wait for etcd or an image halfway. It starts again later.
	CanBeAbandoned bool
}

// SnapshotPolicy states whether a change takes a snapshot before it stops etcd.
type SnapshotPolicy int

const (
	SnapshotNever      SnapshotPolicy = iota // No snapshot is taken.
	SnapshotBestEffort                       // The change continues if the snapshot fails.
	SnapshotRequired                         // The change waits until the snapshot succeeds.
)

// policies holds the policy of each kind of change. Only an update or a restart waits for a rollout slot or a maintenance
// window, and is rehearsed.
// A fix is not rehearsed, because its node is already unhealthy.
var policies = map[state.ChangeKind]Policy{
	state.KindUpdate: {
		NeedsSlot:           true,
		NeedsWindow:         true,
		NeedsRehearsal:      true,
		Snapshot:            SnapshotRequired,
		NeedsBaseline:       true,
		NeedsLeaders:        true,
		NeedsWorkingCluster: true,
		WaitsBeforeWrite:    true,
		CanUpdateInPlace:    true,
		canRollBack:         true,
	},
	// A bootstrap may be starting the API server that grants rollout slots.
	state.KindBootstrap: {
		Snapshot:         SnapshotRequired,
		NeedsBaseline:    true,
		WaitsBeforeWrite: true,
		CanUpdateInPlace: true,
		canRollBack:      true,
	},
	// A drift repair is urgent, and the edit has already happened, so it takes no snapshot and no baseline. It always
	// replaces the Pod, because the running containers may differ from the edited file.
	state.KindDriftRepair: {
		Snapshot:         SnapshotNever,
		WaitsBeforeWrite: true,
		CanBeAbandoned:   true,
	},
	state.KindRollback: {
		Snapshot:         SnapshotRequired,
		NeedsBaseline:    true,
		WaitsBeforeWrite: true,
		CanUpdateInPlace: true,
		canRollBack:      true,
	},
	// A fix usually runs on an unhealthy node, where a snapshot may be impossible.
	state.KindFix: {
		Snapshot:         SnapshotBestEffort,
		NeedsBaseline:    true,
		NeedsLeaders:     true,
		WaitsBeforeWrite: true,
		CanUpdateInPlace: true,
		canRollBack:      true,
	},
	// A restart changes neither a manifest nor etcd's version, so there is nothing to save or roll back.
	state.KindRestart: {
		NeedsSlot:        true,
		NeedsWindow:      true,
		NeedsRehearsal:   true,
		Snapshot:         SnapshotNever,
		NeedsBaseline:    true,
		NeedsLeaders:     true,
		WaitsBeforeWrite: true,
		CanBeAbandoned:   true,
	},
	// A revert completes a rollback, and a rollback does not wait for other API servers.
	state.KindRevert: {
		Snapshot:      SnapshotBestEffort,
		NeedsBaseline: true,
	},
}

// PolicyFor returns the safeguards of a kind of change.
func PolicyFor(kind state.ChangeKind) Policy { return policies[kind] }

// Policy returns the safeguards of the change.
func (t *Change) Policy() Policy { return PolicyFor(t.Kind) }
