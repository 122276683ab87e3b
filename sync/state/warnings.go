package state

import (
	"strings"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Warning describes a persistent problem that needs an operator's attention, but does not stop the node from following
// Git.
type Warning struct {
	Kind WarningKind `json:"kind"`
	// Message describes the problem and its remedy. It must not change while the problem persists, because each message is
	// logged and sent only once.
	Message string `json:"message"`
	// Fix is the remedy at the end of Message, or empty.
	Fix string `json:"fix,omitempty"`
}

// NewWarnings returns a warning of one kind for each advice.
func NewWarnings(kind WarningKind, list ...lifecycle.Advice) (warnings []Warning) {
	for _, advice := range list {
		warnings = append(warnings, Warning{Kind: kind, Message: advice.String(), Fix: advice.Fix})
	}
	return warnings
}

// Problem returns the message without the fix.
func (w Warning) Problem() string { return strings.TrimSuffix(w.Message, "; "+w.Fix) }

// IsSame reports whether two warnings describe the same problem. Older releases store no Fix, so it is not compared.
func (w Warning) IsSame(other Warning) bool {
	return w.Kind == other.Kind && w.Message == other.Message
}

// WarningKind classifies a Warning. It is a label of the metric perch_warnings, and the reason of a notification.
type WarningKind string

// These are the kinds of warnings.
const (
	WarningCoordination WarningKind = "coordination" // A control-plane node changes without a rollout slot.
	WarningPeers        WarningKind = "peers"        // This node no longer waits for a peer's unavailable API server.
	WarningOverride     WarningKind = "override"     // An override disables a guard for every change.
	WarningVersion      WarningKind = "version"      // The guards cannot check a component whose version is unknown.
	WarningSecrets      WarningKind = "secrets"      // This node cannot decrypt a file.
	WarningVolumes      WarningKind = "volumes"      // Files that a Pod mounts cannot be restored.
	WarningImages       WarningKind = "images"       // A stand-in or a rollback depends on a registry.
	WarningRehearsal    WarningKind = "rehearsal"    // A recent rehearsal was inconclusive.
	WarningCertificates WarningKind = "certificates" // A renewal had a problem, or a Pod started before it.
	WarningBackup       WarningKind = "backup"       // A backup, its copy or its drill has failed, or is overdue.
	WarningEtcd         WarningKind = "etcd"         // etcd's database is nearly full, or has an alarm.
	WarningPod          WarningKind = "pod"          // A Pod is failing.
	WarningUpgrade      WarningKind = "upgrade"      // Another tool has upgraded the node, or kubeadm's part of an upgrade is overdue.
)

// WarningKinds lists all kinds of warnings.
var WarningKinds = []WarningKind{WarningCoordination, WarningPeers, WarningOverride, WarningVersion, WarningSecrets, WarningVolumes, WarningImages, WarningRehearsal, WarningCertificates,
	WarningBackup, WarningEtcd, WarningPod, WarningUpgrade}
