package backup

import (
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/api/resource"
)

// minFreePercent of every file system stays free, because it may also hold etcd's data.
const minFreePercent = 5

// Space decides whether a file system has room for a backup.
type Space struct {
	// Thresholds lists the kubelet's eviction thresholds for free space, such as "10%" or "1Gi".
	Thresholds []string
	// KubeletDirs lists directories on the file systems to which the thresholds apply.
	KubeletDirs []string
	// HasNoReserve lets a restore use all free space, because the cluster is down without it.
	HasNoReserve bool
}

// Check returns an error if writing size bytes to dir would nearly fill its file system, or make the kubelet evict Pods.
func (s Space) Check(dir string, size int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("check free space in %s: %w", dir, err)
	}
	blockSize := int64(fs.Bsize)                                          // The field has another type on macOS.
	free, total := int64(fs.Bavail)*blockSize, int64(fs.Blocks)*blockSize //nolint:gosec // Block counts are far below 2^63.
	if total == 0 {                                                       // Some FUSE file systems report no size.
		return nil
	}
	reserve := total / 100 * minFreePercent
	reason := fmt.Sprintf("%d%% of the file system", minFreePercent)
	if s.isWatchedByKubelet(fs) {
		for _, threshold := range s.Thresholds {
			// A hundredth of the file system is left for others to write in the meantime.
			if bytes := parseThreshold(threshold, total) + total/100; bytes > reserve {
				reserve = bytes
				reason = "the kubelet's eviction threshold of " + threshold
			}
		}
	}
	if s.HasNoReserve {
		reserve = 0
		reason = "what it holds now"
	}
	if free-size < reserve {
		return &SpaceError{Dir: dir, Reserve: reason, MissingBytes: reserve + size - free}
	}
	return nil
}

// SpaceError means that a file system has too little free space.
type SpaceError struct {
	Dir string
	// Reserve describes the space that must stay free.
	Reserve      string
	MissingBytes int64
}

// Error omits MissingBytes, so that a lasting failure keeps its message.
func (e *SpaceError) Error() string {
	return fmt.Sprintf("%s has too little free space beyond %s", e.Dir, e.Reserve)
}

// isWatchedByKubelet compares file systems by their type and size, because each btrfs subvolume has its own device.
func (s Space) isWatchedByKubelet(fs unix.Statfs_t) bool {
	for _, dir := range s.KubeletDirs {
		var other unix.Statfs_t
		if unix.Statfs(dir, &other) == nil && other.Type == fs.Type && other.Blocks == fs.Blocks {
			return true
		}
	}
	return false
}

// parseThreshold returns zero for a threshold that is disabled or invalid (pkg/kubelet/eviction, parseThresholdStatement).
func parseThreshold(threshold string, total int64) int64 {
	if number, isPercentage := strings.CutSuffix(threshold, "%"); isPercentage {
		percent, err := strconv.ParseFloat(number, 64)
		if err != nil || percent >= 100 {
			return 0
		}
		return int64(float64(total) * percent / 100)
	}
	quantity, _ := resource.ParseQuantity(threshold) // The quantity is zero after an error.
	return quantity.Value()
}
