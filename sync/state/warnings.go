package state

import (
	"strings"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Warning describes a persistent problem that needs an operator's attention.
type Warning struct {
	Kind WarningKind `json:"kind"`
	// Message describes the problem and its remedy. It must not change while the problem persists, because each message is
	// logged and sent only once.
	Message string `json:"message"`
	// PublicMessage is the beginning of Message, without the detail and the fix. Releases before 0.8.0 do not store it.
	PublicMessage string `json:"summary,omitempty"`
	// Fix is the remedy at the end of Message, or empty.
	Fix string `json:"fix,omitempty"`
	// RestartPod is the namespace/name of a Pod if the remedy is `perch restart`, and a playbook may run that unattended.
	RestartPod string `json:"restartPod,omitempty"`
}

// NewWarning returns the warning that gives an advice.
func NewWarning(kind WarningKind, advice lifecycle.Advice) Warning {
	return Warning{Kind: kind, Message: advice.String(), PublicMessage: advice.Problem, Fix: advice.Fix}
}

// NewWarnings returns a warning of one kind for each advice.
func NewWarnings(kind WarningKind, list ...lifecycle.Advice) (warnings []Warning) {
	for _, advice := range list {
		warnings = append(warnings, NewWarning(kind, advice))
	}
	return warnings
}

// Problem returns the message without the fix.
func (w Warning) Problem() string { return strings.TrimSuffix(w.Message, "; "+w.Fix) }

// Summary returns the part of the problem that anyone who can read Nodes may see.
func (w Warning) Summary() string {
	if w.PublicMessage != "" {
		return w.PublicMessage
	}
	summary, _, _ := strings.Cut(w.Problem(), ": ") // An older release has stored the warning, with its details after a colon.
	return summary
}

// IsSame reports whether two warnings describe the same problem. Older releases store no Fix, so it is not compared.
func (w Warning) IsSame(other Warning) bool {
	return w.Kind == other.Kind && w.Message == other.Message
}

// WarningKind classifies a Warning. It is a label of the metric perch_warnings, and the reason of a notification.
type WarningKind string

// These are the kinds of warnings. Each needs a line in docs/monitoring.md.
var (
	WarningSource       = newWarningKind("source")       // The node cannot fetch from Git.
	WarningTransport    = newWarningKind("transport")    // A URL of the repository uses plain HTTP without signatures.
	WarningAgent        = newWarningKind("agent")        // A part of the agent keeps failing, such as a server or a notification target.
	WarningSettings     = newWarningKind("settings")     // The agent settings of the fleet file do not work.
	WarningCoordination = newWarningKind("coordination") // A control-plane node changes without a rollout slot.
	WarningPeers        = newWarningKind("peers")        // This node no longer waits for a peer's unavailable API server.
	WarningOverride     = newWarningKind("override")     // An override disables a guard for every change.
	WarningVersion      = newWarningKind("version")      // The guards cannot check a component whose version is unknown.
	WarningSecrets      = newWarningKind("secrets")      // This node cannot decrypt a file.
	WarningVolumes      = newWarningKind("volumes")      // Files that a Pod mounts cannot be restored.
	WarningFiles        = newWarningKind("files")        // The agent cannot write to a directory, or a file that a Pod needs has disappeared.
	WarningImages       = newWarningKind("images")       // A stand-in or a rollback depends on a registry.
	WarningRehearsal    = newWarningKind("rehearsal")    // A recent rehearsal was inconclusive, or a start test has failed.
	WarningCertificates = newWarningKind("certificates") // A certificate expires, a renewal had a problem, or a Pod started before it.
	WarningBackup       = newWarningKind("backup")       // A backup, its copy or its drill has failed, or is overdue.
	WarningEtcd         = newWarningKind("etcd")         // etcd is unhealthy, its database is nearly full, or a member is lost.
	WarningPod          = newWarningKind("pod")          // A Pod is failing.
	WarningRestart      = newWarningKind("restart")      // An operator's request for a restart has expired.
	WarningEdit         = newWarningKind("edit")         // A manual edit is kept.
	WarningEndpoint     = newWarningKind("endpoint")     // The control-plane endpoint does not answer.
	WarningAdmission    = newWarningKind("admission")    // A recent change was confirmed although no Pod could be created.
	WarningUpgrade      = newWarningKind("upgrade")      // Another tool has upgraded the node, or kubeadm's part of an upgrade is overdue.
)

// WarningKinds lists all kinds of warnings.
var WarningKinds []WarningKind

func newWarningKind(name WarningKind) WarningKind {
	WarningKinds = append(WarningKinds, name)
	return name
}
