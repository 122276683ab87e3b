package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/nodeselect"
)

// Transaction is the stored record of a change in progress. Exactly one of IsInstalling, IsStuck, IsRestoring, IsPostponed and
// IsDegraded is true; docs/development/architecture.md has a diagram of these states.
type Transaction struct {
	Kind   ChangeKind `json:"kind,omitempty"`
	Source Source     `json:"source,omitempty"`
	// OriginalFrom is the digest that From had before an etcd upgrade or a kept edit made it equal to To. It is empty otherwise.
	OriginalFrom string `json:"originalFrom,omitempty"`

	From    Origin    `json:"from"`
	To      Origin    `json:"to"`
	Started time.Time `json:"started"`
	// Attempt is the highest perch/attempt from before this change. Every manifest that the change writes has a higher one.
	Attempt int `json:"attempt"`
	// Starts counts the processes that have resumed the change since the last clean shutdown. It detects crash loops.
	Starts int `json:"starts"`
	// Adopted lists the files that perch did not create. They are never removed.
	Adopted []string `json:"adopted,omitempty"`
	// ReplacedDigests lists the targets of the changes that this change replaced. Their files may still be in place.
	ReplacedDigests []string `json:"left,omitempty"`
	// WaitingDigest is the desired revision that had not been applied when the change began. It is no fix for the change.
	WaitingDigest string `json:"waitingDigest,omitempty"`
	// RestartFiles lists the files whose Pods the change restarts although their content is the same.
	RestartFiles []string `json:"restartFiles,omitempty"`
	// RequestedAt is the Since of the RestartRequest that the change carries out, or zero.
	RequestedAt time.Time `json:"requestedAt,omitzero"`
	// StuckReason explains why the node is unhealthy if there is no revision to roll back to.
	StuckReason string `json:"stuck,omitempty"`
	// Baseline holds the Pods that were unhealthy before the change.
	Baseline UnhealthyPods `json:"before,omitempty"`
	// Rollback is set once the change is being rolled back.
	Rollback *Rollback `json:"back,omitempty"`
	// Downtime is the downtime of the API server so far.
	Downtime *Downtime `json:"away,omitempty"`
	Trigger  Trigger   `json:"trigger,omitzero"`
	// ServerStart is how far the new API server has used its start budget.
	ServerStart ServerStart `json:"serverStart,omitzero"`
	// FromStore is true unless Source is SourceGit. Older releases read it instead of Source.
	FromStore bool `json:"kept,omitempty"`
	// Overrides lists the guard overrides with which the change was started.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	// UsedOverrides is the value of Record.Overrides. It is never modified.
	UsedOverrides []nodeselect.Override `json:"usedOverrides,omitempty"`
	// Untested is the value of Record.Untested. It is never modified.
	Untested []UntestedPod `json:"untested,omitempty"`
	// Causes is the value of Record.Causes.
	Causes Causes `json:"causes,omitzero"`
	Inherited
	// KubeletView is what the kubelet got from this node's API server before the change, and must still get afterward.
	KubeletView *kubeapi.KubeletView `json:"kubeletView,omitempty"`
	// LeaderFiles lists the files of the controller managers and schedulers that had a working leader before the change, and
	// must have one afterward.
	LeaderFiles []string `json:"leaderFiles,omitempty"`
	// Endpoint is the control-plane endpoint if it answered before the change, and must do so afterward. It is never modified.
	Endpoint *kubeapi.Endpoint `json:"endpoint,omitempty"`
	// NeedsAdmission is true if the API server gave a verdict on a Pod before the change, and must do so afterward.
	NeedsAdmission bool `json:"needsAdmission,omitempty"`
	// NeedsAccess is true if the node's API server served the agent before the change, and must do so afterward.
	NeedsAccess bool `json:"needsAccess,omitempty"`
	// AgentWrites names the agent's writes that the server admitted then, and must admit afterward. It is never modified.
	AgentWrites []string `json:"agentWrites,omitempty"`
	// MayDropKeys is true if an override lets the target lack encryption keys that stored objects need.
	MayDropKeys bool `json:"mayDropKeys,omitempty"`
	// HasBarrier is that of the target's Revision.
	HasBarrier bool `json:"hasBarrier,omitempty"`
}

// Inherited holds the facts that outlast a change, such as what it may have done to the cluster's data. A change that replaces
// it starts with all of them.
type Inherited struct {
	// PendingBlocks lists the replaced revisions whose rollback an operator interrupted. They are blocked once the node
	// is healthy.
	PendingBlocks []string `json:"blames,omitempty"`
	// PinnedRevision is the revision that a rollback confirms instead of the old one, because it keeps a part of the new one.
	PinnedRevision *Origin `json:"keeps,omitempty"`
	// Etcd describes the etcd member before it got an image that may be a newer minor version.
	Etcd *EtcdBaseline `json:"etcd,omitempty"`
	// EtcdCluster is the cluster in which the etcd member must still be after the change.
	EtcdCluster *EtcdCluster `json:"etcdCluster,omitempty"`
	// ServedDigest is the revision whose API server has been ready with another encryption configuration than that of From.
	ServedDigest string `json:"servedDigest,omitempty"`
	// HasChangedEncryption is true from just before an API server gets another encryption configuration than that of From.
	HasChangedEncryption bool `json:"hasChangedEncryption,omitempty"`
	// NeededKeys describes the stored objects for whose sake a rollback has kept an encryption configuration, as in "secrets
	// that need the aescbc key first". It is never modified.
	NeededKeys []string `json:"neededKeys,omitempty"`
	// ServedPlugins lists the files of the changed KMS plugins that an API server has used. It is never modified.
	ServedPlugins []string `json:"servedPlugins,omitempty"`
	// HadExternalQuorum is true if the node has no etcd member, and its API server's endpoints showed a quorum before the change.
	HadExternalQuorum bool `json:"hadExternalQuorum,omitempty"`
	// KeepsMember is true from when a rollback leaves the etcd member running for the sake of the quorum until it may stop it.
	KeepsMember bool `json:"keepsMember,omitempty"`
	// OldPluginsDigest is the revision that a rollback was restoring before it kept a KMS plugin.
	OldPluginsDigest string `json:"oldPluginsDigest,omitempty"`
	// FromSubject holds the parts of the subject of From, once that revision has a Pod from elsewhere.
	FromSubject MergedSubject `json:"fromSubject,omitzero"`
}

// MergedSubject names a revision in which some Pods have been replaced.
type MergedSubject struct {
	Base string `json:"base"`
	// Pods is replaced and never modified.
	Pods []MergedPod `json:"pods,omitempty"`
}

// MergedPod is a Pod that has replaced that of a revision.
type MergedPod struct {
	// Pod has the form namespace/name.
	Pod string `json:"pod"`
	// Commit is the abbreviated commit from which the Pod comes. It is empty if the Pod was found on the node.
	Commit string `json:"commit,omitempty"`
}

func (s MergedSubject) String() string {
	text := s.Base
	for _, merged := range s.Pods {
		if merged.Commit == "" {
			text += fmt.Sprintf(" (with Pod %s as it was found)", merged.Pod)
		} else {
			text += fmt.Sprintf(" (with Pod %s of commit %s)", merged.Pod, merged.Commit)
		}
	}
	return text
}

// ServerStart describes the start of a new API server.
type ServerStart struct {
	// Unready is how long the server has run in the sandbox with this ID without becoming ready, and without an excuse.
	Sandbox string        `json:"sandbox,omitempty"`
	Unready time.Duration `json:"unready,omitempty"`
	// HasWholeDeadline is true once the server has been ready, or another one has been found to be.
	HasWholeDeadline bool `json:"hasWholeDeadline,omitempty"`
}

// UnhealthyPods maps the file name of each unhealthy Pod to the reason. A Pod that was unhealthy before a change that does
// not modify it does not count against the change.
type UnhealthyPods map[string]string

// Rollback holds the cause and the progress of a rollback.
type Rollback struct {
	// Reason only grows. Describe adds what may still change.
	Reason string `json:"reason"`
	// UnclearedKeys says where the encryption keys are that the rollback drops, although etcd has not confirmed that no
	// object needs them. It is replaced and never modified.
	UnclearedKeys []string `json:"unclearedKeys,omitempty"`
	// KeySearchError explains why the last search of etcd for such objects did not finish, or is empty.
	KeySearchError string `json:"keySearchError,omitempty"`
	// Output is the failing program's own output; see Rejection.Output.
	Output string `json:"output,omitempty"`
	// Check is CheckEndpoint or another check of the cluster if that has failed, and empty otherwise.
	Check string `json:"check,omitempty"`
	// Blamed is true if the failure counts against the revision. sync/rollout/blame.go explains it together with Blameless.
	Blamed bool `json:"blame"`
	// Attempt is the highest perch/attempt from before the rollback.
	Attempt int       `json:"attempt"`
	Time    time.Time `json:"time"`
	// KubeletRestarted is true once the rollback has restarted the kubelet.
	KubeletRestarted bool `json:"revived,omitempty"`
	// RestoresPlugins is true once the restored API server has stayed unready with the KMS plugins that the rollback has kept.
	RestoresPlugins bool `json:"restoresPlugins,omitempty"`
	// KeepsNeededKey is true once the rollback has kept an encryption configuration because etcd has objects that need it.
	KeepsNeededKey bool `json:"keepsNeededKey,omitempty"`
	// DegradedReason explains why the old revision is also unhealthy. It is empty until its health check fails.
	DegradedReason string `json:"degraded,omitempty"`
	// AwaitsImages is true if unavailable images have been the only reason for DegradedReason, so that the restored Pods
	// were healthy at each check.
	AwaitsImages bool `json:"awaitsImages,omitempty"`
	// AwaitsQuorum is like AwaitsImages for an etcd member that keeps running until its cluster can spare it.
	AwaitsQuorum bool `json:"awaitsQuorum,omitempty"`
	// AwaitsSpace is like AwaitsImages for a Pod that keeps running until the kubelet has the space to start another one.
	AwaitsSpace bool `json:"awaitsSpace,omitempty"`
	// AwaitsRuntime is like AwaitsImages for a Pod that keeps running until the node passes a start test.
	AwaitsRuntime bool `json:"awaitsRuntime,omitempty"`
	// HasStartedContainer is true once the node is known to have started a container since the rollback began.
	HasStartedContainer bool `json:"hasStartedContainer,omitempty"`
	// Obstacle is what has kept the last attempt from making all its writes, even if another Pod is unhealthy too.
	Obstacle Obstacle `json:"obstacle,omitempty"`
	// Blameless is true if the revision is known not to be at fault, because an operator's request, etcd's quorum or a
	// manual upgrade caused the rollback.
	Blameless bool `json:"asked,omitempty"`
}

// Describe returns the reason for the rollback, and names the keys that it may have lost.
func (r Rollback) Describe() string {
	if caveat := DescribeUnclearedKeys(r.UnclearedKeys, r.KeySearchError); caveat != "" {
		return r.Reason + "; " + caveat
	}
	return r.Reason
}

// DescribeUnclearedKeys returns the caveat of a change that drops the keys at the given locations, or an empty string.
func DescribeUnclearedKeys(locations []string, searchError string) string {
	var notes []string
	for _, location := range locations {
		notes = append(notes, "an encryption configuration is dropped, and etcd has not confirmed that no object needs it; "+
			"if objects turn out to be unreadable, their key is "+location)
	}
	if searchError != "" {
		notes = append(notes, "the search of etcd did not finish: "+searchError)
	}
	return strings.Join(notes, "; ")
}

// Obstacle is the reason why a rollback is incomplete. Its values are stored.
type Obstacle string

// These are the possible obstacles.
const (
	ObstacleImages  Obstacle = "images"  // An old image is unavailable.
	ObstacleQuorum  Obstacle = "quorum"  // etcd cannot spare the member.
	ObstacleRuntime Obstacle = "runtime" // The node has failed a start test.
	ObstacleSpace   Obstacle = "space"   // The kubelet has no space to start a Pod.
	ObstacleWrite   Obstacle = "write"   // A manifest could not be written.
)

// RollbackObstacle returns why a part of the failed revision is still in place, or an empty string.
func (t Transaction) RollbackObstacle() Obstacle {
	switch {
	case t.Rollback == nil:
		return ""
	case t.Rollback.AwaitsImages: // Releases up to 0.10.0 store no obstacle.
		return ObstacleImages
	case t.Rollback.AwaitsQuorum:
		return ObstacleQuorum
	default:
		return t.Rollback.Obstacle
	}
}

// Clone returns a copy that can be modified without affecting the original.
func (t Transaction) Clone() Transaction {
	t.Adopted = slices.Clone(t.Adopted)
	t.ReplacedDigests = slices.Clone(t.ReplacedDigests)
	t.PendingBlocks = slices.Clone(t.PendingBlocks)
	t.RestartFiles = slices.Clone(t.RestartFiles)
	t.LeaderFiles = slices.Clone(t.LeaderFiles)
	t.Overrides = slices.Clone(t.Overrides)
	t.Baseline = maps.Clone(t.Baseline)
	t.Rollback = clonePointer(t.Rollback)
	t.Downtime = clonePointer(t.Downtime)
	t.PinnedRevision = clonePointer(t.PinnedRevision)
	return t
}

func clonePointer[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}

// IsInstalling reports whether the change is moving toward its target.
func (t Transaction) IsInstalling() bool { return !t.IsRollingBack() && !t.IsStuck() }

// IsStuck reports whether the target is unhealthy, and stays in place because there is nothing to roll back to.
func (t Transaction) IsStuck() bool { return !t.IsRollingBack() && t.StuckReason != "" }

// IsRestoring reports whether a rollback is under way, and has neither failed nor been postponed.
func (t Transaction) IsRestoring() bool { return t.IsRollingBack() && t.Rollback.DegradedReason == "" }

// IsPostponed reports whether a rollback is waiting to make a write, and the restored Pods have been healthy at each check.
func (t Transaction) IsPostponed() bool {
	r := t.Rollback
	return t.IsRollingBack() && (r.AwaitsImages || r.AwaitsQuorum || r.AwaitsSpace || r.AwaitsRuntime)
}

// IsDegraded reports whether the node has been unhealthy even after the rollback.
func (t Transaction) IsDegraded() bool {
	return t.IsRollingBack() && !t.IsRestoring() && !t.IsPostponed()
}

// IsActive reports whether the change is making progress. In the other three states, the node's phase is Degraded, each sync
// checks it again, and an operator may be at work.
func (t Transaction) IsActive() bool { return t.IsInstalling() || t.IsRestoring() }

// IsRollingBack reports whether the change is restoring, postponed or degraded.
func (t Transaction) IsRollingBack() bool { return t.Rollback != nil }

// IsLateRollback reports whether the change rolls back a revision that had been confirmed.
func (t Transaction) IsLateRollback() bool { return t.IsRollingBack() && t.Rollback.Check == CheckLate }

// Problem returns the reason why the change is not active, or an empty string.
func (t Transaction) Problem() string {
	if t.Rollback != nil {
		return t.Rollback.DegradedReason
	}
	return t.StuckReason
}
