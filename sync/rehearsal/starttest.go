package rehearsal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

// startTestLockTimeout suffices to interrupt the agent's own drill. For any other holder, the start test is repeated later.
const startTestLockTimeout = 20 * time.Second

// StartTest is the result of RunStartTest. The zero value means that no start test could tell.
type StartTest struct {
	HasRun bool
	// Failure explains why no container has started, or is empty. It contains no secrets.
	Failure string
	// Pod is the namespace/name of the suspect if the failure is that of its own start test. It is empty if the failure
	// concerns the whole node.
	Pod string
	// IsBusy is true if the failure says nothing about the node, because another process was running temporary Pods.
	IsBusy bool
	// IsUntried is true if the failure came before the kubelet was given a Pod, as with a lock or a write that fails.
	IsUntried bool
}

// RunStartTest tests whether the node can start a container of an installed control plane Pod. If suspect, which may be
// empty, is the namespace/name of such a Pod, a faithful copy of its container is tried first. RunStartTest returns an
// error only if the context is canceled.
func (r *Rehearser) RunStartTest(ctx context.Context, installed render.Manifests, suspect string) (StartTest, error) {
	lock, err := r.lockNodeWithin(ctx, installed, startTestLockTimeout)
	if err != nil {
		isBusy := errors.Is(err, manifestdir.ErrRehearsalRunning)
		return StartTest{Failure: err.Error(), IsBusy: isBusy, IsUntried: true}, context.Cause(ctx)
	}
	defer r.Release(lock)
	candidates := temppod.ListStartTestPods(installed)
	i := slices.IndexFunc(candidates, func(m render.Manifest) bool { return m.String() == suspect })
	hasSuspect := i >= 0
	if hasSuspect {
		candidates = slices.Concat(candidates[i:i+1], candidates)
	}
	for i, m := range candidates {
		isFaithful := hasSuspect && i == 0
		pod, err := r.NewStartTest(m, isFaithful)
		if err != nil {
			continue
		}
		pods := []*temppod.Pod{pod}
		if err := r.Start(ctx, lock, pods); errors.Is(err, temppod.ErrNodeFull) {
			break
		} else if err != nil {
			return StartTest{Failure: err.Error(), IsUntried: true}, context.Cause(ctx)
		}
		result := r.Await(ctx, pods, temppod.Timeout)[0]
		if startTest, isFinal := judgeStartTest(result, isFaithful); isFinal || ctx.Err() != nil {
			return startTest, context.Cause(ctx)
		}
		_ = lock.RemoveAll() // The next start test needs the room. Release reports the error.
	}
	return StartTest{}, context.Cause(ctx)
}

// judgeStartTest returns false if the result says nothing about the node, but another start test may.
func judgeStartTest(result temppod.Result, isFaithful bool) (startTest StartTest, isFinal bool) {
	failure := result.FailedStart
	switch {
	case failure == nil:
		return StartTest{HasRun: true}, true
	case isFaithful && failure.Obstacle != temppod.OtherError:
		return StartTest{Failure: failure.Reason, Pod: result.Pod}, true
	case failure.Obstacle == temppod.NoSandbox, failure.Obstacle == temppod.FullDisk:
		return StartTest{Failure: failure.Reason}, true
	default:
		// The cause may be the borrowed manifest, also if the kubelet does not tell. Waiting again would take too long.
		return StartTest{}, failure.Obstacle == temppod.NoContainer
	}
}
