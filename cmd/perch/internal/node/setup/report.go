package setup

import "github.com/perch-gitops/perch/cmd/perch/internal/node/checks"

// Outcome is the state in which setup leaves the node or, in a dry run, would leave it.
type Outcome string

// These are the outcomes. Scripts depend on them.
const (
	// Running means that the agent runs with the new configuration.
	Running Outcome = "Running"
	// Configured means that the node is ready, but starting the agent is left to the operator.
	Configured Outcome = "Configured"
	// ChangesPending means that the next sync would start, stop or restart a Pod.
	ChangesPending Outcome = "ChangesPending"
	// BootstrapRefused means that the next sync could create an etcd cluster.
	BootstrapRefused Outcome = "BootstrapRefused"
	// Failed means that a check or a step failed.
	Failed Outcome = "Failed"
)

// Report describes what setup did.
type Report struct {
	Node    string  `json:"node"`
	DryRun  bool    `json:"dryRun,omitempty"`
	Outcome Outcome `json:"outcome"`
	// Summary explains the outcome and the next step.
	Summary string         `json:"summary"`
	Checks  checks.Results `json:"checks"`
	// Actions lists the changes to the node and the cluster. It is empty if everything was already set up.
	Actions []Action `json:"actions"`
	// Notes lists observations that do not affect the outcome.
	Notes []string `json:"notes,omitempty"`
	// Recipients lists the node's public keys for .sops.yaml. It is empty if the settings were rejected.
	Recipients []string `json:"recipients,omitempty"`
	// EnrollCommand is set if an administrator still has to enroll the node.
	EnrollCommand string `json:"enrollCommand,omitempty"`
}

// Action is one change that setup made.
type Action struct {
	// Target is the path of the agent configuration or of the age key, "cluster" or "service".
	Target string `json:"target"`
	// Change is an imperative phrase.
	Change string `json:"change"`
}

const (
	targetCluster = "cluster"
	targetService = "service"
)

// InputError reports that the flags or the existing configuration are invalid.
type InputError struct{ Err error }

func (e *InputError) Error() string { return e.Err.Error() + "\nnothing was changed on this node" }
func (e *InputError) Unwrap() error { return e.Err }
