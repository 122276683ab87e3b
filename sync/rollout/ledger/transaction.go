package ledger

import (
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// Change is a change in progress, with the manifests of the revisions that its stored record refers to.
type Change struct {
	state.Transaction
	FromManifests render.Manifests
	ToManifests   render.Manifests
	// ReplacedManifests holds the manifests that replaced changes may have left in the manifest directory.
	ReplacedManifests render.Manifests

	// IsResumed is true if an earlier call, in this process or another, started the change.
	IsResumed bool
	// ReplacesActiveChange is true if the change interrupted another one, whose Pods may still be terminating.
	ReplacesActiveChange bool
	// SharedAdmissionFailure is the error with which admission has failed here and on another node, or nil.
	SharedAdmissionFailure error
	// Caveat is what perch could not verify before the end of the change, for the history. It is usually empty.
	Caveat string
	// StopMeter stops measuring the downtime of the API server. It is nil if nothing is being measured.
	StopMeter func() health.Downtime
	// RehearsedStart is the zero value unless the change may kill the API server. It is not stored, so a crash ends that permission.
	RehearsedStart RehearsedStart
	// HasInterruptedServer is true once the change has replaced the API server's Pod for the sake of its etcd.
	HasInterruptedServer bool
	// Kubelet is the process that was able to replace that Pod.
	Kubelet kubelet.Process
}

// RehearsedStart identifies a manifest and the versions of its host files, with which a Pod has started in a rehearsal.
type RehearsedStart struct {
	Digest, HostFiles string
	Time              time.Time
}

// HasRollbackTarget reports whether the change has a revision to return to. A change that only upgrades etcd loses it
// once etcd has migrated its data; see pinManifests.
func (t *Change) HasRollbackTarget() bool {
	return t.Policy().canRollBack && t.From.Digest != t.To.Digest
}

// Target returns the desired manifests after the change. They include the original content of the adopted files that the
// revision does not contain, because a replaced change may have overwritten those files.
func (t *Change) Target() render.Manifests {
	return manifestset.Union(t.ToManifests, manifestset.SelectFiles(t.FromManifests, t.Adopted))
}

// RemovableManifests returns the manifests of the given sets, excluding adopted files.
func (t *Change) RemovableManifests(sets ...render.Manifests) render.Manifests {
	return manifestset.WithoutFiles(manifestset.Union(sets...), t.Adopted)
}

// BlamelessError is a reason for a rollback that does not count against the revision.
type BlamelessError struct{ Reason string }

func (e *BlamelessError) Error() string { return e.Reason }

// FindPendingRestarts returns the files of the Pods that a change has yet to restart. Every write gets a new attempt
// number, so the manifest directory shows how far the change has come.
func FindPendingRestarts(scan manifestdir.Scan, change state.Transaction) []string {
	if len(change.RestartFiles) == 0 {
		return nil
	}
	installed := scan.Pods()
	return slices.DeleteFunc(slices.Clone(change.RestartFiles), func(file string) bool {
		m := installed.Of(file)
		return m == nil || m.Stamp.Attempt > change.Attempt
	})
}

// WithOrigin returns a logger that names a revision.
func WithOrigin(log logrus.FieldLogger, origin state.Origin) logrus.FieldLogger {
	return log.WithFields(logrus.Fields{"commit": origin.ShortCommit(), "digest": origin.Short()})
}

// IsLeftoverRepair reports whether a change affects a file that a replaced transaction has written or removed.
func (t *Change) IsLeftoverRepair(change manifestdir.Change) bool {
	if len(t.ReplacedDigests) == 0 {
		return false
	}
	if change.Old == nil {
		return t.FromManifests.Of(change.File) != nil
	}
	return !manifestset.Contains(t.FromManifests, *change.Old)
}
