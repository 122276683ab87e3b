//go:build !hang

package assembly

// watchdogSpeedup divides the watchdog's timeouts. Only the test build in hang.go shortens them.
const watchdogSpeedup = 1

func hangIfRequested(string) {}
