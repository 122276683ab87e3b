package config

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// checkWritableWithoutCapabilities lets the kernel judge the modes and access control lists. Capabilities belong to a thread
// (capabilities(7)), and the runtime never reuses a thread whose goroutine has ended without unlocking it.
func checkWritableWithoutCapabilities(dir string) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		var none [2]unix.CapUserData
		if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
			result <- fmt.Errorf("drop capabilities: %w", err)
			return
		}
		result <- CheckWritable(dir)
	}()
	return <-result
}
