package rollout

import "github.com/perch-gitops/perch/sync/state"

// policy lists the safeguards that apply to one kind of change.
type policy struct {
	// needsSlot makes the change wait for a rollout slot.
	needsSlot bool
	// needsWindow makes the change wait for a maintenance window.
	needsWindow bool
	// needsRehearsal makes the change test its new Pods beside the old ones first.
	needsRehearsal bool
	// snapshot determines whether etcd's data is saved before the change stops a member.
	snapshot snapshotPolicy
	// needsBaseline makes the change record which Pods were unhealthy before it began.
	needsBaseline bool
	// needsLeaders makes the change leave a working leader for each controller manager or scheduler that it restarts.
	needsLeaders bool
	// waitsBeforeWrite repeats the checks of etcd's quorum and of the peers before each write that stops etcd or the API
	// server. The preflight checks run them for every kind.
	waitsBeforeWrite bool
	// canUpdateInPlace lets the kubelet keep a Pod if only its images change.
	canUpdateInPlace bool
	// canRollBack makes a failed change return to the revision from which it started.
	canRollBack bool
	// canBeAbandoned ends the change without a result if it has to wait for etcd or an image halfway. It starts again later.
	canBeAbandoned bool
}

type snapshotPolicy int

const (
	snapshotNever      snapshotPolicy = iota // No snapshot is taken.
	snapshotBestEffort                       // The change continues if the snapshot fails.
	snapshotRequired                         // The change waits until the snapshot succeeds.
)

// policies holds the policy of each kind of change. Only an update or a restart waits for a rollout slot or a maintenance
// window, and only an update is rehearsed.
// A fix is not rehearsed, because its node is already unhealthy.
var policies = map[state.ChangeKind]policy{
	state.KindUpdate: {
		needsSlot:        true,
		needsWindow:      true,
		needsRehearsal:   true,
		snapshot:         snapshotRequired,
		needsBaseline:    true,
		needsLeaders:     true,
		waitsBeforeWrite: true,
		canUpdateInPlace: true,
		canRollBack:      true,
	},
	// A bootstrap may be starting the API server that grants rollout slots.
	state.KindBootstrap: {
		snapshot:         snapshotRequired,
		needsBaseline:    true,
		waitsBeforeWrite: true,
		canUpdateInPlace: true,
		canRollBack:      true,
	},
	// A drift repair is urgent, and the edit has already happened, so it takes no snapshot and no baseline. It always
	// replaces the Pod, because the running containers may differ from the edited file.
	state.KindDriftRepair: {
		snapshot:         snapshotNever,
		waitsBeforeWrite: true,
		canBeAbandoned:   true,
	},
	state.KindRollback: {
		snapshot:         snapshotRequired,
		needsBaseline:    true,
		waitsBeforeWrite: true,
		canUpdateInPlace: true,
		canRollBack:      true,
	},
	// A fix usually runs on an unhealthy node, where a snapshot may be impossible.
	state.KindFix: {
		snapshot:         snapshotBestEffort,
		needsBaseline:    true,
		needsLeaders:     true,
		waitsBeforeWrite: true,
		canUpdateInPlace: true,
		canRollBack:      true,
	},
	// A restart changes neither a manifest nor etcd's version, so there is nothing to rehearse, save or roll back.
	state.KindRestart: {
		needsSlot:        true,
		needsWindow:      true,
		snapshot:         snapshotNever,
		needsBaseline:    true,
		needsLeaders:     true,
		waitsBeforeWrite: true,
		canBeAbandoned:   true,
	},
	// A revert completes a rollback, and a rollback does not wait for other nodes.
	state.KindRevert: {
		snapshot:      snapshotBestEffort,
		needsBaseline: true,
	},
}

func (p *plan) policy() policy { return policies[p.kind] }

func (t *transaction) policy() policy { return policies[t.Kind] }

// classifyChange returns the kind of change that a plan describes.
func (r *Rollout) classifyChange(p *plan) state.ChangeKind {
	hasSameEnds := p.from.Digest == p.next.Digest
	isFirstRevision := r.Store.State().Confirmed == nil && len(p.from.Manifests) == 0
	switch {
	case p.replaces != nil && hasSameEnds:
		return state.KindRevert
	case p.replaces != nil:
		return state.KindFix
	case hasSameEnds:
		return state.KindDriftRepair
	case p.next.Source == state.SourceOperator, p.isPutBack():
		return state.KindRollback
	case isFirstRevision && findAPIServerFile(p.inPlace) == "":
		return state.KindBootstrap
	default:
		return state.KindUpdate
	}
}
