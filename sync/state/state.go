// Package state stores a node's revisions on disk, along with which one is confirmed, which ones are blocked, and the
// change in progress.
//
// All files are in the directory that state.dir in the agent configuration specifies. They are described in
// docs/development/internals.md under "Files on disk".
//
// This package makes no decisions. It makes the decisions of package rollout durable before they are acted on.
package state

import (
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// shortHashLength is the number of characters of a digest or commit that logs and tables show.
const shortHashLength = 12

// Revision is the complete set of manifests for one node, together with its origin. Only Origin and Manifests are stored.
type Revision struct {
	Origin
	Manifests render.Manifests
	// Source must be set by the caller that applies the revision.
	Source Source
	// Overrides lists the guard overrides from the fleet file.
	Overrides []nodeselect.Override
	// ContentID identifies the files of the commit on all nodes. Overrides can refer to it.
	ContentID string
	// Windows lists the maintenance windows in which this node may start a change to the revision.
	Windows window.Windows
	// IgnoresWindows is true for an urgent commit, if the fleet file allows those.
	IgnoresWindows bool
	// Place is this node's position in the rollout order.
	Place nodeselect.Place
	// LaterCommits lists the known commits that do not precede Commit. It is empty if Commit is the newest.
	LaterCommits []string
	// ReleasedStep is the earlier commit that a released agent may run instead of Commit, before the same barrier.
	ReleasedStep string
	// HasOwnRoute is true if a released agent would take other steps than this node.
	HasOwnRoute bool
}

// Origin identifies a revision and the commit that it was rendered from. The digest covers only this node's rendered
// manifests, so a commit that does not affect this node keeps the same digest.
type Origin struct {
	Digest string `json:"digest"`
	// Commit is empty for manifests that were adopted from the node.
	Commit  string `json:"commit"`
	Subject string `json:"subject"`
	Author  string `json:"author,omitempty"`
	// Time is when the revision was committed or adopted.
	Time time.Time `json:"time,omitzero"`
}

// Short returns the abbreviated digest.
func (o Origin) Short() string { return shortenHash(o.Digest) }

// ShortCommit returns the abbreviated commit, or "adopted" for manifests that were adopted from the node.
func (o Origin) ShortCommit() string {
	if o.Commit == "" {
		return "adopted"
	}
	return shortenHash(o.Commit)
}

func shortenHash(hash string) string { return hash[:min(len(hash), shortHashLength)] }

// State is the content of state.json.
type State struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	// Node is the name of the node to which the state belongs. Releases up to 0.6.0 store none.
	Node string `json:"node,omitempty"`
	// Confirmed is nil until a revision has run successfully on this node.
	Confirmed *Origin `json:"confirmed,omitempty"`
	// Rejected lists the blocked revisions, which are not retried automatically.
	Rejected []Rejection `json:"rejected,omitempty"`
	// Deferred lists the revisions that were rolled back but may not be at fault. They are retried after a backoff.
	Deferred   Rejections   `json:"deferred,omitempty"`
	InProgress *Transaction `json:"inFlight,omitempty"`
	// Evidence describes the signals on which the last successful health check was based.
	Evidence string `json:"evidence,omitempty"`
	// Attempt is the highest perch/attempt that has been issued. Every write of a manifest gets a new one.
	Attempt int `json:"attempt"`
	// Rehearsal is the last rehearsal that did not fail. It is replaced and never modified.
	Rehearsal *Rehearsal `json:"rehearsal,omitempty"`
	// AdmissionFailure is set if the last change that checked admission was confirmed without a verdict. It is replaced and
	// never modified.
	AdmissionFailure *AdmissionFailure `json:"admissionFailure,omitempty"`
	// UncheckedEndpoint is the URL of the endpoint if the last change that could affect it has seen it answer only on lo.
	UncheckedEndpoint string `json:"uncheckedEndpoint,omitempty"`
	// HighestKubernetes is the highest effective minor version of an API server from which a change has started.
	HighestKubernetes string `json:"highestKubernetes,omitempty"`
	// HighestMinCompatibility is the highest --min-compatibility-version of such an API server.
	HighestMinCompatibility string `json:"highestMinCompatibility,omitempty"`
	// LastUpdate is the last confirmed change to a revision from Git, unless an operator has cleared it with a retry. It is
	// replaced and never modified.
	LastUpdate *Update `json:"lastUpdate,omitempty"`
	// EarlierUpdates lists the updates before it that a failure may still count against, oldest first. It is replaced and never
	// modified.
	EarlierUpdates []Update `json:"earlierUpdates,omitempty"`
	// IsAwaitingCluster is true from the first installation of a worker until its cluster has responded. Older releases drop it.
	IsAwaitingCluster bool `json:"awaitingCluster,omitempty"`
	// Records is the history, oldest first. It is only used for display.
	Records []Record `json:"records,omitempty"`
	// Facts holds the information about past changes that decisions depend on.
	Facts Facts `json:"facts,omitzero"`
}

// AdmissionFailure describes a change after which the API servers of this node and of another one admitted no Pod.
type AdmissionFailure struct {
	Commit string    `json:"commit"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`
}

// These are the checks of the cluster that can fail after a change.
const (
	CheckEndpoint  = "endpoint"  // The control-plane endpoint has stopped answering.
	CheckAdmission = "admission" // The API server gets no verdict on a Pod.
	CheckQuorum    = "quorum"    // The node was unhealthy while its etcd member reached no quorum.
)

// Rejection describes a revision that was rolled back on this node, or that failed its rehearsal.
type Rejection struct {
	Origin
	Reason     string    `json:"reason"`
	RejectedAt time.Time `json:"rejectedAt"`
	// Output is the failing program's own output if it may contain secrets. Unlike Reason, it never leaves the node and is
	// not logged.
	Output string `json:"output,omitempty"`
	// Rehearsed is true if the revision failed its rehearsal, and was never applied.
	Rehearsed bool `json:"rehearsed,omitempty"`
	// Check names the check that failed in the rehearsal, or the check of the cluster that failed after the change, if any.
	Check string `json:"check,omitempty"`
	// Unhealthy is true if a health check failed, and false for other causes such as a full disk.
	Unhealthy bool `json:"ill,omitempty"`
	// Failures counts how often the revision was rolled back without being blocked.
	Failures int `json:"tries,omitempty"`
	// Until is when the backoff expires. It is zero for a blocked revision.
	Until time.Time `json:"until,omitzero"`
}

// Transaction is the stored record of a change in progress.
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
	// PendingBlocks lists the replaced revisions whose rollback an operator interrupted. They are blocked once the node
	// is healthy.
	PendingBlocks []string `json:"blames,omitempty"`
	// WaitingDigest is the desired revision that had not been applied when the change began. It is no fix for the change.
	WaitingDigest string `json:"waitingDigest,omitempty"`
	// RestartFiles lists the files whose Pods the change restarts although their content is the same.
	RestartFiles []string `json:"restartFiles,omitempty"`
	// StuckReason explains why the node is unhealthy if there is no revision to roll back to.
	StuckReason string `json:"stuck,omitempty"`
	// PinnedRevision is the revision that a rollback confirms instead of the old one, because it keeps a part of the new one.
	PinnedRevision *Origin `json:"keeps,omitempty"`
	// Baseline holds the Pods that were unhealthy before the change.
	Baseline UnhealthyPods `json:"before,omitempty"`
	// Rollback is set once the change is being rolled back.
	Rollback *Rollback `json:"back,omitempty"`
	// Downtime is the downtime of the API server so far.
	Downtime *Downtime `json:"away,omitempty"`
	Trigger  Trigger   `json:"trigger,omitzero"`
	// FromStore is true unless Source is SourceGit. Older releases read it instead of Source.
	FromStore bool `json:"kept,omitempty"`
	// Overrides lists the guard overrides with which the change was started.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	// Etcd describes the etcd member before it got an image that may be a newer minor version.
	Etcd *EtcdBaseline `json:"etcd,omitempty"`
	// EtcdCluster is the cluster in which the etcd member must still be after the change.
	EtcdCluster *EtcdCluster `json:"etcdCluster,omitempty"`
	// ServedDigest is the revision whose API server has been ready with another encryption configuration than that of From.
	ServedDigest string `json:"servedDigest,omitempty"`
	// ServedPlugins lists the files of the changed KMS plugins that an API server has used. It is never modified.
	ServedPlugins []string `json:"servedPlugins,omitempty"`
	// KubeletView is what the kubelet got from this node's API server before the change, and must still get afterward.
	KubeletView *kubeapi.KubeletView `json:"kubeletView,omitempty"`
	// LeaderFiles lists the files of the controller managers and schedulers that had a working leader before the change, and
	// must have one afterward.
	LeaderFiles []string `json:"leaderFiles,omitempty"`
	// Endpoint is the control-plane endpoint if it answered before the change, and must do so afterward. It is never modified.
	Endpoint *kubeapi.Endpoint `json:"endpoint,omitempty"`
	// NeedsAdmission is true if the API server gave a verdict on a Pod before the change, and must do so afterward.
	NeedsAdmission bool `json:"needsAdmission,omitempty"`
}

// UnhealthyPods maps the file name of each unhealthy Pod to the reason. A Pod that was unhealthy before a change that does
// not modify it does not count against the change.
type UnhealthyPods map[string]string

// Rollback holds the cause and the progress of a rollback.
type Rollback struct {
	Reason string `json:"reason"`
	// Output is the failing program's own output; see Rejection.Output.
	Output string `json:"output,omitempty"`
	// Check is CheckEndpoint, CheckAdmission or CheckQuorum if one of those has failed, and empty otherwise.
	Check string `json:"check,omitempty"`
	// Blamed is false if something other than the revision caused the failure, such as a full disk.
	Blamed bool `json:"blame"`
	// Attempt is the highest perch/attempt from before the rollback.
	Attempt int       `json:"attempt"`
	Time    time.Time `json:"time"`
	// KubeletRestarted is true once the rollback has restarted the kubelet.
	KubeletRestarted bool `json:"revived,omitempty"`
	// DegradedReason explains why the old revision is also unhealthy. It is empty until its health check fails.
	DegradedReason string `json:"degraded,omitempty"`
	// AwaitsImages is true if unavailable images have been the only reason for DegradedReason, so that the restored Pods
	// were healthy at each check.
	AwaitsImages bool `json:"awaitsImages,omitempty"`
	// AwaitsQuorum is like AwaitsImages for an etcd member that keeps running until its cluster can spare it.
	AwaitsQuorum bool `json:"awaitsQuorum,omitempty"`
	// Blameless is true if the revision is known not to be at fault, because an operator's request, etcd's quorum or a
	// manual upgrade caused the rollback.
	Blameless bool `json:"asked,omitempty"`
}

// IsPostponed reports whether a postponed write has been the only reason for DegradedReason.
func (r Rollback) IsPostponed() bool { return r.AwaitsImages || r.AwaitsQuorum }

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

// IsRollingBack reports whether the change is being rolled back.
func (t Transaction) IsRollingBack() bool { return t.Rollback != nil }

// Problem returns the reason why the node is degraded, or an empty string.
func (t Transaction) Problem() string {
	if t.Rollback != nil {
		return t.Rollback.DegradedReason
	}
	return t.StuckReason
}

// Phase returns the current phase of the node.
func (s State) Phase() lifecycle.Phase {
	switch {
	case s.InProgress != nil && s.InProgress.Problem() != "":
		return lifecycle.PhaseDegraded
	case s.InProgress != nil && s.InProgress.IsRollingBack():
		return lifecycle.PhaseRollingBack
	case s.InProgress != nil:
		return lifecycle.PhaseChanging
	case s.Confirmed != nil:
		return lifecycle.PhaseConfirmed
	default:
		return lifecycle.PhaseWaiting
	}
}
