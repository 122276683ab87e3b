package rollout

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

// Options configures one change. Fleet and Caller are required.
type Options struct {
	// LeaveDrift keeps manual edits in place unless a new revision is applied.
	LeaveDrift bool
	// ForceRepair undoes all manual edits at an operator's request, including upgrades of the control plane.
	ForceRepair bool

	Fleet  Fleet
	Caller Caller

	// replans counts how often an edit of the manifest directory has outdated the plan.
	replans int
	// isOverdue holds Restart.IsOverdue.
	isOverdue bool
}

// Standalone returns the options of a change that consults neither other nodes nor Git.
func Standalone() Options { return Options{Fleet: NoFleet{}, Caller: NoCaller{}} }

// Fleet coordinates a change with the agents of other nodes.
type Fleet interface {
	// HasSlots reports whether changes take rollout slots. If not, AcquireSlot and CheckFix are not called.
	HasSlots() bool
	// AcquireSlot returns nil once the node holds a rollout slot. A *PreflightError makes the change wait, and any other
	// error refuses it.
	AcquireSlot(ctx context.Context, next state.Revision, changesEtcd bool) error
	// CheckFix returns an error if other nodes object to a fix, which needs no rollout slot.
	CheckFix(ctx context.Context, next state.Revision) error
	// ReadVersions returns the versions on the other nodes, as they were at most maxAge ago.
	ReadVersions(ctx context.Context, maxAge time.Duration) ([]guard.ClusterNode, error)
	// FindRegression describes a regression on another node, or returns an empty string if there is none.
	FindRegression(ctx context.Context) (string, error)
	// IsConfirmedByPeer reports whether another node with the same role is known to have changed to a revision's commit.
	IsConfirmedByPeer(ctx context.Context, next state.Revision) bool
	// IsHolderSoaking reports whether a node whose slot AcquireSlot is waiting for soaks the named Pods of the same commit.
	IsHolderSoaking(ctx context.Context, pods []string) bool
}

// NoFleet is the Fleet of a change that ignores the agents of other nodes.
type NoFleet struct{}

// HasSlots implements Fleet.
func (NoFleet) HasSlots() bool { return false }

// AcquireSlot implements Fleet.
func (NoFleet) AcquireSlot(context.Context, state.Revision, bool) error { return nil }

// CheckFix implements Fleet.
func (NoFleet) CheckFix(context.Context, state.Revision) error { return nil }

// ReadVersions implements Fleet.
func (NoFleet) ReadVersions(context.Context, time.Duration) ([]guard.ClusterNode, error) {
	return nil, nil
}

// FindRegression implements Fleet.
func (NoFleet) FindRegression(context.Context) (string, error) { return "", nil }

// IsConfirmedByPeer implements Fleet.
func (NoFleet) IsConfirmedByPeer(context.Context, state.Revision) bool { return false }

// IsHolderSoaking implements Fleet.
func (NoFleet) IsHolderSoaking(context.Context, []string) bool { return false }

// Caller is the agent for which a change runs.
type Caller interface {
	// CheckCurrent returns an error if a revision was superseded while it was waiting.
	CheckCurrent(ctx context.Context, next state.Revision) error
	// IsAlone reports whether an operator has requested that the node not wait for its peers. Package safeguard declares
	// which checks this waives. The result can change in the middle of a change.
	IsAlone() bool
	// IsSyncRequested reports whether an operator or a webhook is waiting for the next sync.
	IsSyncRequested() bool
	// CheckWhileBlocked is called while the change blocks. It checks the stand-ins and the Pods that are starting if that is
	// due, and returns the time of the next check, or zero if there are none.
	CheckWhileBlocked(ctx context.Context) time.Time
	// WarnBeforeStop is called shortly before an update or a restart stops a Pod. It reports what has disappeared of the things
	// that a rollback needs. That does not delay the change, which may be the repair.
	WarnBeforeStop(ctx context.Context)
	// PublishRollback is called when a rollback starts. The function that it returns is called when the rollback ends.
	PublishRollback(ctx context.Context) (stop func())
}

// NoCaller is the Caller of a change that nothing can supersede, and during which no stand-in starts or stops.
type NoCaller struct{}

// CheckCurrent implements Caller.
func (NoCaller) CheckCurrent(context.Context, state.Revision) error { return nil }

// IsAlone implements Caller.
func (NoCaller) IsAlone() bool { return false }

// IsSyncRequested implements Caller.
func (NoCaller) IsSyncRequested() bool { return false }

// CheckWhileBlocked implements Caller.
func (NoCaller) CheckWhileBlocked(context.Context) time.Time { return time.Time{} }

// WarnBeforeStop implements Caller.
func (NoCaller) WarnBeforeStop(context.Context) {}

// PublishRollback implements Caller.
func (NoCaller) PublishRollback(context.Context) (stop func()) { return func() {} }
