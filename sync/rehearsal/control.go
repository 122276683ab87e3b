package rehearsal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// controlLockTimeout suffices to interrupt the agent's own drill. For any other holder, the control is repeated later.
const controlLockTimeout = 20 * time.Second

// Control is the result of RunControl. The zero value means that no control could tell.
type Control struct {
	HasRun bool
	// Failure explains why no container has started, or is empty. It contains no secrets.
	Failure string
	// Pod is the namespace/name of the suspect if the failure is that of its own control. It is empty if the failure
	// concerns the whole node.
	Pod string
}

// RunControl tests whether the node can start a container of an installed control plane Pod. If suspect, which may be
// empty, is the namespace/name of such a Pod, a faithful copy of its container is tried first. RunControl returns an
// error only if the context is canceled.
func (r *Rehearser) RunControl(ctx context.Context, installed render.Manifests, suspect string) (Control, error) {
	lock, err := r.lockNodeWithin(ctx, installed, controlLockTimeout)
	if err != nil {
		return Control{Failure: err.Error()}, context.Cause(ctx)
	}
	defer r.Release(lock)
	candidates := temppod.ListControls(installed)
	i := slices.IndexFunc(candidates, func(m render.Manifest) bool { return m.String() == suspect })
	hasSuspect := i >= 0
	if hasSuspect {
		candidates = slices.Concat(candidates[i:i+1], candidates)
	}
	for i, m := range candidates {
		isFaithful := hasSuspect && i == 0
		pod, err := r.NewControl(m, isFaithful)
		if err != nil {
			continue
		}
		pods := []*temppod.Pod{pod}
		if err := r.Start(ctx, lock, pods); errors.Is(err, temppod.ErrNodeFull) {
			break
		} else if err != nil {
			return Control{Failure: err.Error()}, context.Cause(ctx)
		}
		result := r.Await(ctx, pods, temppod.Timeout)[0]
		if control, isFinal := judgeControl(result, isFaithful); isFinal || ctx.Err() != nil {
			return control, context.Cause(ctx)
		}
		_ = lock.RemoveAll() // The next control needs the room. Release reports the error.
	}
	return Control{}, context.Cause(ctx)
}

// judgeControl returns false if the result says nothing about the node, but another control may.
func judgeControl(result temppod.Result, isFaithful bool) (control Control, isFinal bool) {
	failure := result.FailedStart
	switch {
	case failure == nil:
		return Control{HasRun: true}, true
	case isFaithful && failure.Obstacle != temppod.OtherError:
		return Control{Failure: failure.Reason, Pod: result.Pod}, true
	case failure.Obstacle == temppod.NoSandbox, failure.Obstacle == temppod.FullDisk:
		return Control{Failure: failure.Reason}, true
	default:
		// The cause may be the borrowed manifest, also if the kubelet does not tell. Waiting again would take too long.
		return Control{}, failure.Obstacle == temppod.NoContainer
	}
}
