package rollout_test

import (
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

func TestRollout_ChecksOtherServersOftenOnlyAtFirst(t *testing.T) {
	const eager = 2 * time.Second
	for name, tt := range map[string]struct {
		setDown func(n *stackedNode, isDown bool)
		usual   time.Duration
	}{
		"a peer": {func(n *stackedNode, isDown bool) { n.isPeerDown = isDown }, 10 * time.Second},
		"the quorum": {func(n *stackedNode, isDown bool) {
			n.member.mute = nil
			if isDown {
				n.member.mute = errors.New("etcd does not respond")
			}
		}, 30 * time.Second},
	} {
		wantRetry := func(n *stackedNode, want time.Duration) {
			n.t.Helper()
			wait, isWaiting := errors.AsType[*rollout.PreflightError](n.apply(n.next, lifecycle.Held))
			if !isWaiting || time.Until(wait.RetryAt) != want {
				n.t.Errorf("the wait is %+v at %s, want a retry after %s", wait, time.Now(), want)
			}
		}
		runStacked(t, name+" during a rollout", func(_ *testing.T, n *stackedNode) {
			tt.setDown(n, true)
			wantRetry(n, eager)
			time.Sleep(4 * time.Minute)
			wantRetry(n, eager)
			time.Sleep(2 * time.Minute)
			wantRetry(n, tt.usual)

			tt.setDown(n, false)
			n.fleet.answer = notNow
			n.mustApply(n.next, lifecycle.Held)
			tt.setDown(n, true) // The turn of another node has begun.
			wantRetry(n, eager)
		})
		runStacked(t, name+" without rollout slots", func(_ *testing.T, n *stackedNode) {
			n.AcquireSlot = nil
			tt.setDown(n, true)
			wantRetry(n, tt.usual)
		})
	}
}
