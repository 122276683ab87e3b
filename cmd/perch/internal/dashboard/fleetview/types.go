// Package fleetview computes the progress of a rollout and the reason why each node is waiting. It performs no I/O.
//
// Both `perch fleet status` and the fleet page display a Report. A Report is derived from the state that the agents
// publish to the cluster, using the same rules that the agents use, so it cannot contradict their decisions or logs.
package fleetview

import (
	"time"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// Report is a snapshot of a fleet.
type Report struct {
	Time time.Time `json:"time"`
	// Cluster identifies the cluster that was read.
	Cluster fleet.Identity `json:"cluster,omitzero"`
	Verdict Verdict        `json:"verdict"`
	// Summary describes the rollout in one line.
	Summary string `json:"summary"`
	// Remarks lists the clauses of Summary that follow the commit and its count.
	Remarks []string `json:"remarks,omitempty"`
	// Commit is the newest target commit of any node. If two commits cannot be ordered, the one that more nodes target
	// is used.
	Commit string `json:"commit,omitempty"`
	// Newest is the newest commit in Git if a barrier separates it from Commit, and otherwise empty.
	Newest string `json:"newest,omitempty"`
	// Unfetched is a newer commit on the followed branch that no node has. Only `perch fleet status` in a clone sets it.
	Unfetched string `json:"unfetched,omitempty"`
	// Subjects holds the subjects of the commits in the report, by abbreviated hash, as far as the nodes have published them.
	Subjects map[string]string `json:"subjects,omitempty"`
	// Nodes is the number of nodes in all groups.
	Nodes int `json:"nodes"`
	// Running is the number of nodes that run Commit, and have applied its agent settings.
	Running int `json:"running"`
	// Done is true if all nodes run Commit, no slot is held, and no node has a regression or refuses the latest commit in Git.
	Done bool `json:"done"`
	// Kubernetes is the version of the API server that has advanced furthest, and whether its upgrade is reversible.
	Kubernetes *guard.Kubernetes `json:"kubernetes,omitempty"`
	// Kubelets is set by `perch fleet status` if a kubelet has another version than the control plane.
	Kubelets []Kubelets `json:"kubelets,omitempty"`
	// Leaders describes the elections of the controller managers and schedulers.
	Leaders []fleet.Leader `json:"leaders,omitempty"`
	// Warnings lists the warnings of all nodes.
	Warnings []Warning `json:"warnings,omitempty"`
	// UpgradeWarnings lists the nodes' warnings about upgrades by other tools, and about kubeadm's recorded version.
	UpgradeWarnings []string `json:"upgradeWarnings,omitempty"`
	// Backups holds the newest backups of any node, and the warnings of all nodes about them and about etcd.
	Backups *fleet.Backups `json:"backups,omitempty"`
	// Production is nil if the fleet lacks nothing for production.
	Production *Production `json:"production,omitempty"`
	// Recipients holds the public keys of the control plane, for .sops.yaml.
	Recipients Recipients `json:"recipients"`
	// Paused is set if an operator has paused all groups.
	Paused *rule.OperatorAction `json:"paused,omitempty"`
	// Retry is the most recent fleet-wide retry.
	Retry *rule.Retry `json:"retry,omitempty"`
	// Groups lists the groups in rollout order.
	Groups []Group `json:"groups"`
	// Blocked lists the blocked commits, newest first.
	Blocked []BlockedCommit `json:"condemned,omitempty"`
	// Problems lists the conditions that need an operator's attention.
	Problems []string `json:"problems,omitempty"`
	// Unenrolled lists the nodes whose agents cannot acquire a rollout slot.
	Unenrolled []fleet.UnenrolledNode `json:"unenrolled,omitempty"`
	// Unseen lists the hosts that the report does not cover; see fleet.Fleet.
	Unseen []string `json:"unseen,omitempty"`
}

// Group is the status of a rollout group.
type Group struct {
	Name  string `json:"name"`
	Index int    `json:"index"`
	// MaxUnavailable is the number or percentage from the fleet file.
	MaxUnavailable string `json:"maxUnavailable"`
	// MaxUnavailableNodes is MaxUnavailable resolved to a number of nodes.
	MaxUnavailableNodes int `json:"most"`
	// Soak is the soak period, formatted as a Go duration.
	Soak string `json:"soak,omitempty"`
	// SoakEndTime is when the soak period ends. It is set only while the group is soaking.
	SoakEndTime *time.Time `json:"soakedAt,omitempty"`
	// Paused is set if an operator has paused the group.
	Paused *rule.OperatorAction `json:"paused,omitempty"`
	// PausedInFleetFile is true if the fleet file pauses the group.
	PausedInFleetFile bool `json:"pause,omitempty"`
	// Running is the number of nodes in the group that run Report.Commit.
	Running int `json:"running"`
	// Done is true if all ready nodes run Report.Commit, the soak period has ended, and no node holds a slot, has a
	// regression, or refuses the latest commit in Git.
	Done bool `json:"done"`
	// Nodes lists the nodes sorted by name.
	Nodes []Node `json:"nodes"`
}

// These are the values of Node.State.
const (
	// StateDone means that the node runs Report.Commit.
	StateDone = "done"
	// StateHoldsSlot means that the node holds a rollout slot, because it is changing or is unhealthy after a change.
	StateHoldsSlot = "turn"
	// StateWaiting means that the node is waiting. Node.Reason explains why.
	StateWaiting = "waits"
	// StateBehind means that the node has not fetched Report.Commit yet.
	StateBehind = "behind"
	// StateBlocked means that the node has blocked Report.Commit.
	StateBlocked = "condemned"
	// StateRefused means that the node cannot apply the latest commit in Git, whichever commit it is running.
	// Node.Message explains why.
	StateRefused = "refused"
	// StateDegraded means that the node has not recovered from a failed change, or has a failing Pod.
	StateDegraded = "degraded"
)

// Node is the status of a node in a group.
type Node struct {
	Name  string `json:"name"`
	State string `json:"state"`
	Ready bool   `json:"ready"`
	// Target is the newest commit that the node has fetched.
	Target string `json:"wanted,omitempty"`
	// Newest is set if Target is only a step, and a barrier separates it from this newer commit.
	Newest string `json:"newest,omitempty"`
	// Running is the commit of the node's confirmed revision.
	Running      string            `json:"running,omitempty"`
	RunningSince time.Time         `json:"runningSince,omitzero"`
	Outcome      lifecycle.Outcome `json:"outcome,omitempty"`
	// Since is when Outcome last changed.
	Since time.Time `json:"since,omitzero"`
	// Message explains an outcome other than Confirmed.
	Message string `json:"message,omitempty"`
	// Slot is the rollout slot that the node holds, if any.
	Slot *HeldSlot `json:"turn,omitempty"`
	// Step is what a control-plane node is doing with its slot, such as "rehearsing". It is meant for people.
	Step string `json:"step,omitempty"`
	// WaitingFor identifies the condition that the node is waiting for, such as "turn", "etcd", "window" or "fix".
	WaitingFor string `json:"waits,omitempty"`
	// Reason explains why the node is not running Report.Commit.
	Reason  string      `json:"why,omitempty"`
	Blocked *rule.Block `json:"condemned,omitempty"`
	// Advice lists the next steps for a node that is held, or that has blocked its target commit.
	Advice []string `json:"advice,omitempty"`
	// Failing lists the Pods that have been unready for minutes, or keep crashing.
	Failing []fleet.FailingPod `json:"failing,omitempty"`
	// APIServer is the host and port of the API server that the node's agent uses.
	APIServer string `json:"apiServer,omitempty"`
	// Kubernetes is the version of the node's own API server, if it has published one.
	Kubernetes *guard.Kubernetes `json:"kubernetes,omitempty"`
	// Backups is nil if the node has no etcd member.
	Backups *fleet.Backups `json:"backups,omitempty"`
	// Settings is nil unless the fleet file has agent settings for the node.
	Settings *state.SettingsStatus `json:"settings,omitempty"`
	// AgentVersion is the version of perch on the node, if the agent has published it.
	AgentVersion string `json:"agentVersion,omitempty"`
	// Recipients lists the public keys that this node has published for itself.
	Recipients []string `json:"recipients,omitempty"`
	// IsAgentStopped is true if the agent has reported its shutdown. One that is killed cannot.
	IsAgentStopped bool `json:"agentStopped,omitempty"`
	// IsHeld is true if an operator holds the node or one of its Pods.
	IsHeld bool `json:"held,omitempty"`
	// HasDrift is true if the agent has left an edited manifest or mounted file in place.
	HasDrift bool `json:"drifted,omitempty"`
	// FetchFailingSince is set while the node cannot fetch from its Git server.
	FetchFailingSince time.Time `json:"fetchFailingSince,omitzero"`
	// ControlPlane is nil on a worker, and empty if the agent has not published it.
	ControlPlane *status.ControlPlane `json:"controlPlane,omitempty"`
	// History lists the node's recent changes, oldest first.
	History []fleet.Change `json:"history,omitempty"`

	polling fleet.Polling
}

// HeldSlot is a rollout slot that a node holds.
type HeldSlot struct {
	Name string `json:"slot"`
	// Commit is the commit for which the slot was acquired.
	Commit string    `json:"commit,omitempty"`
	Since  time.Time `json:"since,omitzero"`
	// Maintenance is set if an operator has taken the node out with `perch hold --slot`.
	Maintenance *rule.OperatorAction `json:"maintenance,omitempty"`
}

// BlockedCommit is a commit that a node has blocked, or that is suspect because of a regression.
type BlockedCommit struct {
	Node string `json:"node"`
	rule.Block
	// Retried is true if an operator has since unblocked the commit.
	Retried bool `json:"retried,omitempty"`
}
