//go:build !linux

package kubelet

import (
	"errors"
	"fmt"
	"time"
)

// StartedAt fails, because a kubelet's process can only be inspected on Linux.
func (Process) StartedAt() (time.Time, error) {
	return time.Time{}, fmt.Errorf("read the time since boot: %w", errors.ErrUnsupported)
}
