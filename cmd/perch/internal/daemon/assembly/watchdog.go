package assembly

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/perch-gitops/perch/internal/wait"
)

// watchdog tells systemd that the agent's loop is alive. At each step the loop says by when it will call again, at the latest. If it
// does not, it hangs: then systemd gets no signal and kills the agent, and the next start continues the change.
//
// Only the loop may feed it: a goroutine beside it would stay alive while the loop hangs.
type watchdog struct{ until atomic.Pointer[time.Time] }

// defaultStep is how long a step may take that sets no time itself. Requests end after half a minute, and a disk that takes
// longer is as good as none.
const defaultStep = 2 * time.Minute

// feed promises the next call within this time.
func (w *watchdog) feed(within time.Duration) {
	w.until.Store(new(time.Now().Add(max(within, defaultStep) / hurry)))
}

// startWatchdog signals systemd until the context ends. It does nothing if systemd has no watchdog for this service.
func startWatchdog(ctx context.Context) *watchdog {
	w := &watchdog{}
	w.feed(defaultStep)
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil || interval == 0 {
		return w
	}
	go func() {
		for {
			if time.Now().Before(*w.until.Load()) {
				notify(daemon.SdNotifyWatchdog)
			}
			if !wait.For(ctx, interval/3) {
				return
			}
		}
	}()
	return w
}
