package state

import "time"

// SetLockWait has a test wait for less long. It returns what ends that.
func SetLockWait(wait time.Duration) func() {
	before := lockTimeout
	lockTimeout = wait
	return func() { lockTimeout = before }
}
