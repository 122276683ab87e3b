package assembly

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/perch-gitops/perch/internal/wait"
)

// defaultStepTimeout applies to steps that set no timeout of their own. Requests time out after 30 seconds, and a disk
// that takes longer than this is effectively unavailable.
const defaultStepTimeout = 2 * time.Minute

// watchdog notifies systemd while the agent's loop is alive. Each step of the loop sets a deadline for the next one.
// If the loop misses a deadline, the notifications stop, systemd kills the agent, and the next agent resumes the
// change.
//
// Only the loop may feed the watchdog, because another goroutine would keep running while the loop hangs.
type watchdog struct{ deadline atomic.Pointer[time.Time] }

// feed sets the deadline for the next call.
func (w *watchdog) feed(within time.Duration) {
	w.deadline.Store(new(time.Now().Add(max(within, defaultStepTimeout) / watchdogSpeedup)))
}

// startWatchdog notifies systemd until the context is canceled. It sends nothing if the service has no watchdog.
func startWatchdog(ctx context.Context) *watchdog {
	w := &watchdog{}
	w.feed(defaultStepTimeout)
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil || interval == 0 {
		return w
	}
	go func() {
		for {
			if time.Now().Before(*w.deadline.Load()) {
				notifySystemd(daemon.SdNotifyWatchdog)
			}
			if !wait.Sleep(ctx, interval/3) {
				return
			}
		}
	}()
	return w
}
