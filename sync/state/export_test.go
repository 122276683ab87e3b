package state

import "time"

// SetLockWait has a test wait for less long. It returns what ends that.
func SetLockWait(wait time.Duration) func() {
	before := lockWait
	lockWait = wait
	return func() { lockWait = before }
}
