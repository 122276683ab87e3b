//go:build hang

package assembly

import (
	"os"
	"strings"
)

// This build exists only for the watchdog test. Its loop hangs in the middle of a change if the file that
// PERCH_TEST_HANG names exists.

// watchdogSpeedup divides the watchdog's timeouts, so that the test does not take minutes.
const watchdogSpeedup = 12

func hangIfRequested(step string) {
	hasWritten := strings.Contains(step, "waiting until the node is healthy")
	if _, err := os.Stat(os.Getenv("PERCH_TEST_HANG")); err == nil && hasWritten {
		select {}
	}
}
