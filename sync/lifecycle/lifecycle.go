// Package lifecycle defines the outcomes of a sync and the phases of a node.
//
// The values are stored on disk and appear in JSON output, metrics and Leases, so they must not change.
package lifecycle

// Outcome is the result of a sync or of a change.
type Outcome string

// These are the outcomes of a sync.
const (
	// Unchanged means that the node already runs the revision.
	Unchanged Outcome = "Unchanged"
	// Confirmed means that the revision was applied and is healthy.
	Confirmed Outcome = "Confirmed"
	// RolledBack means that the revision did not become healthy, and the node runs the confirmed revision again.
	RolledBack Outcome = "RolledBack"
	// Refused means that a check rejected the revision, and nothing was changed.
	Refused Outcome = "Refused"
	// Degraded means that the node is unhealthy, and a rollback was impossible or did not help.
	Degraded Outcome = "Degraded"
	// Held means that the revision is waiting for an operator, a maintenance window or other nodes.
	Held Outcome = "Held"
	// Failed means that an error prevented the revision from being tried, and nothing was changed.
	Failed Outcome = "Failed"
	// Interrupted means that the agent stopped during a change, which it resumes at its next start.
	Interrupted Outcome = "Interrupted"
)

// These outcomes appear only in the history of changes, in addition to Confirmed, RolledBack and Refused.
const (
	// Replaced means that another change superseded this one before it finished, or that a drift repair was abandoned.
	Replaced Outcome = "Replaced"
	// Healed means that drift was repaired.
	Healed Outcome = "Healed"
	// Restarted means that Pods were restarted without a change to their manifests.
	Restarted Outcome = "Restarted"
	// Adopted means that the manifests of the revision were already in place.
	Adopted Outcome = "Adopted"
)

// Phase summarizes the state of a node.
type Phase string

// These are the phases of a node.
const (
	// PhaseWaiting means that no revision has been confirmed yet.
	PhaseWaiting Phase = "Waiting"
	// PhaseConfirmed means that the node runs its confirmed revision, and no change is in progress.
	PhaseConfirmed Phase = "Confirmed"
	// PhaseChanging means that a change is being applied.
	PhaseChanging Phase = "Changing"
	// PhaseRollingBack means that a change is being rolled back.
	PhaseRollingBack Phase = "TurningBack"
	// PhaseDegraded means that a change has left the node unhealthy.
	PhaseDegraded Phase = "Degraded"
)
