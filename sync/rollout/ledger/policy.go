package ledger

import "github.com/perch-gitops/perch/sync/state"

// Policy describes how one kind of change proceeds once it has passed the checks of package safeguard.
type Policy struct {
	// RequiresSnapshot makes the change wait until the snapshot of etcd succeeds, and repeat an outdated one.
	RequiresSnapshot bool
	// NeedsBaseline makes the change record which Pods were unhealthy before it began.
	NeedsBaseline bool
	// WaitsBeforeWrite repeats the checks of etcd's quorum and of the peers before each write that stops etcd or the API
	// server. The preflight checks run them for every kind. Without it, a write only counts etcd's votes, as a rollback does.
	WaitsBeforeWrite bool
	// KeepsLastAPIServer makes the change wait without a limit while all other API servers are down, and that of this node
	// works. The other kinds are the way back from a bad revision, or start the first API server.
	KeepsLastAPIServer bool
	// CanUpdateInPlace lets the kubelet keep a Pod if only its images change.
	CanUpdateInPlace bool
	// CanRollBack makes a failed change return to the revision from which it started.
	canRollBack bool
	// CanBeAbandoned ends the change without a result if it has to wait for etcd, a peer or an image halfway. It starts again later.
	CanBeAbandoned bool
}

// policies holds the policy of each kind of change.
var policies = map[state.ChangeKind]Policy{
	state.KindUpdate: {
		KeepsLastAPIServer: true,
		RequiresSnapshot:   true,
		NeedsBaseline:      true,
		WaitsBeforeWrite:   true,
		CanUpdateInPlace:   true,
		canRollBack:        true,
	},
	state.KindBootstrap: {
		RequiresSnapshot: true,
		NeedsBaseline:    true,
		WaitsBeforeWrite: true,
		CanUpdateInPlace: true,
		canRollBack:      true,
	},
	// A drift repair is urgent, and the edit has already happened, so it takes no baseline. It always
	// replaces the Pod, because the running containers may differ from the edited file.
	state.KindDriftRepair: {
		KeepsLastAPIServer: true,
		WaitsBeforeWrite:   true,
		CanBeAbandoned:     true,
	},
	state.KindRollback: {
		RequiresSnapshot: true,
		NeedsBaseline:    true,
		WaitsBeforeWrite: true,
		CanUpdateInPlace: true,
		canRollBack:      true,
	},
	// A fix usually runs on an unhealthy node, where a snapshot may be impossible.
	state.KindFix: {
		NeedsBaseline:    true,
		WaitsBeforeWrite: true,
		CanUpdateInPlace: true,
		canRollBack:      true,
	},
	// A restart changes no manifest, so there is nothing to roll back.
	state.KindRestart: {
		KeepsLastAPIServer: true,
		NeedsBaseline:      true,
		WaitsBeforeWrite:   true,
		CanBeAbandoned:     true,
	},
	// A revert completes a rollback, and a rollback does not wait for other API servers.
	state.KindRevert: {
		NeedsBaseline: true,
	},
}

// PolicyFor returns the policy of a kind of change.
func PolicyFor(kind state.ChangeKind) Policy { return policies[kind] }

// Policy returns the policy of the change.
func (t *Change) Policy() Policy { return PolicyFor(t.Kind) }
