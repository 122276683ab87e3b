package state

// Warning is a lasting problem that needs an operator's attention, but does not stop the node from following Git.
type Warning struct {
	Kind WarningKind `json:"kind"`
	// Message says what is wrong and what to do. It must not change while the problem lasts, because each message is logged and sent only once.
	Message string `json:"message"`
}

// WarningKind classifies a Warning. It is a label of the metric perch_warnings, and the reason of a notification.
type WarningKind string

// The kinds of warnings.
const (
	WarningCoordination WarningKind = "coordination" // a control-plane node changes without a rollout slot
	WarningPeers        WarningKind = "peers"        // the API server of another node is gone, and is no longer waited for
	WarningOverride     WarningKind = "override"     // an override disables a guard for every change
	WarningVersion      WarningKind = "version"      // the version of a component is unknown, so the guards cannot check it
	WarningSecrets      WarningKind = "secrets"      // this node cannot decrypt a file
	WarningVolumes      WarningKind = "volumes"      // files that a Pod mounts cannot be restored
)

// WarningKinds lists all kinds of warnings.
var WarningKinds = []WarningKind{WarningCoordination, WarningPeers, WarningOverride, WarningVersion, WarningSecrets, WarningVolumes}
