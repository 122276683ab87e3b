package state

import (
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// ChangeKind is the reason for a change. It is set when the change is planned and is never modified afterwards.
type ChangeKind string

// These are the kinds of changes.
const (
	// KindUpdate applies a new revision from Git.
	KindUpdate ChangeKind = "Update"
	// KindBootstrap applies the first revision to a node that runs none of its Pods and no API server.
	KindBootstrap ChangeKind = "Bootstrap"
	// KindDriftRepair only undoes manual edits.
	KindDriftRepair ChangeKind = "DriftRepair"
	// KindRollback leads to a revision at an operator's request: `perch rollback`, or `perch sync --repair-drift` after a
	// manual upgrade. That includes the revision at which an operator holds the node, even if it comes from Git. An
	// automatic rollback is a phase of the failed change and has no kind of its own.
	KindRollback ChangeKind = "Rollback"
	// KindFix replaces an unfinished change with a change to a third revision.
	KindFix ChangeKind = "Fix"
	// KindRevert replaces an unfinished change with a return to the revision from which that change started.
	KindRevert ChangeKind = "Revert"
	// KindRestart replaces Pods with identical ones.
	KindRestart ChangeKind = "Restart"
)

// ChangeKinds lists all kinds of changes.
var ChangeKinds = []ChangeKind{KindUpdate, KindBootstrap, KindDriftRepair, KindRollback, KindFix, KindRevert, KindRestart}

// IsRestore reports whether a change of this kind ends at the revision from which it starts.
func (k ChangeKind) IsRestore() bool {
	return k == KindDriftRepair || k == KindRevert || k == KindRestart
}

// Source identifies where the target revision of a change comes from.
type Source string

// These are the sources of a revision.
const (
	// SourceGit marks a revision that was rendered from the commit that the node follows.
	SourceGit Source = "Git"
	// SourceOperator marks a stored revision that an operator has selected. It may include adopted manifests.
	SourceOperator Source = "Operator"
	// SourceConfirmed marks the part of the confirmed revision that perch owns, which a drift repair restores.
	SourceConfirmed Source = "Confirmed"
)

// IsValid reports whether s is one of the defined sources.
func (s Source) IsValid() bool { return s == SourceGit || s == SourceOperator || s == SourceConfirmed }

// isReplacedBy reports whether next began by replacing this change. An abandoned drift repair has the outcome Replaced
// too, but no change begins at that moment. Timestamps are truncated to seconds.
func (r Record) isReplacedBy(next Record) bool {
	return r.Outcome == lifecycle.Replaced && r.Ended.Sub(next.Started).Abs() <= time.Second
}

func isEmptyRevision(digest string) bool { return digest == render.Manifests{}.Digest() }
