package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// checkRoomForPods delays a change that would replace a working Pod while a disk of the kubelet or the runtime is full. It
// uses the measure of checkSpaceToStart, so no update begins whose rollback would wait. Unlike a start test, it also works
// on a node without a control plane.
func (t *startTester) checkRoomForPods(ctx context.Context, p *plan) error {
	dir := t.node.FindFullDisk(ctx)
	if dir == "" {
		t.digestsWithoutRoom = nil
		return nil
	}
	replaced := p.listReplacedPods()
	var unhealthy map[string]string
	if !slices.Contains(t.digestsWithoutRoom, p.next.Digest) { // An unready moment is bound to occur during a long wait.
		unhealthy, _ = t.node.UnhealthyPods(ctx, replaced) // Without evidence, a Pod counts as working.
	}
	i := slices.IndexFunc(replaced, func(m render.Manifest) bool { return unhealthy[m.File] == "" && !isFailing(t.store, m) })
	if i < 0 {
		return nil
	}
	t.digestsWithoutRoom = lists.AppendUnique(t.digestsWithoutRoom, p.next.Digest)
	command := "perch sync --alone"
	if p.restart != nil {
		command = "perch restart --alone"
	}
	reason := fmt.Sprintf("%s is waiting because %s has no space left for a new Pod, so the working Pod %s might not return; "+
		"nothing was changed\nfree up space or inodes on that disk; to proceed anyway, run `%s`", p.subject(), dir, replaced[i], command)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckRuntime, Reason: reason, RetryAt: time.Now().Add(startTestRetryInterval)}}
}
