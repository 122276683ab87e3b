package kubelet

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// clockTick is the unit of a process's start time. USER_HZ is 100 on every architecture that Kubernetes supports.
const clockTick = 10 * time.Millisecond

// StartedAt returns the wall clock time at which the process started.
func (p Process) StartedAt() (time.Time, error) {
	var uptime unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime); err != nil {
		return time.Time{}, fmt.Errorf("read the time since boot: %w", err)
	}
	age := time.Duration(uptime.Nano()) - time.Duration(p.StartTime)*clockTick //nolint:gosec // The start time in clock ticks is far below the limit of int64.
	return time.Now().Add(-age), nil
}
