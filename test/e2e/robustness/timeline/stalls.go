package timeline

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	tickInterval = 100 * time.Millisecond
	// maxTickDelay is the delay of a timer that counts as a stall. etcd's election timeout in these clusters is two seconds.
	maxTickDelay = 500 * time.Millisecond

	pressureInterval = 10 * time.Second
	// maxPressurePercent is the share of an interval in which a task may wait for a CPU without an event.
	maxPressurePercent = 80
)

// pressurePattern matches the microseconds for which at least one task has waited for a CPU (https://docs.kernel.org/accounting/psi.html).
var pressurePattern = regexp.MustCompile(`^some .* total=(\d+)`)

// RecordStalls adds an event whenever this process was not run in time, or the machine lacked CPUs, until ctx is done. A delayed
// timer also reveals a paused virtual machine, which the kernel's figures do not.
func (t *Timeline) RecordStalls(ctx context.Context) {
	lastTick, lastSample, lastWait := time.Now(), time.Now(), readCPUWait()
	for wait.Sleep(ctx, tickInterval) {
		if delay := time.Since(lastTick) - tickInterval; delay > maxTickDelay {
			t.AddAt(lastTick, CPU, "the test was not run for %.1f s", delay.Seconds())
		}
		lastTick = time.Now()
		if elapsed := time.Since(lastSample); elapsed >= pressureInterval {
			total := readCPUWait()
			if percent := int(100 * (total - lastWait) / elapsed); percent > maxPressurePercent {
				t.Add(CPU, "tasks have waited for a CPU during %d%% of the last %.0f s", percent, elapsed.Seconds())
			}
			lastSample, lastWait = time.Now(), total
		}
	}
}

// readCPUWait returns zero on a kernel without pressure stall information.
func readCPUWait() time.Duration {
	text, _ := os.ReadFile("/proc/pressure/cpu") // An empty text has no match.
	match := pressurePattern.FindSubmatch(text)
	if match == nil {
		return 0
	}
	microseconds, _ := strconv.ParseInt(string(match[1]), 10, 64) // The pattern admits only digits.
	return time.Duration(microseconds) * time.Microsecond
}
