// Package headroom keeps perch's own files from filling a disk, or from making the kubelet evict Pods.
package headroom

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/api/resource"
)

// minFreePercent of every file system stays free, because it may also hold etcd's data.
const minFreePercent = 5

// Disk decides whether a file system has room for a file. The zero value keeps 5% of each file system free.
type Disk struct {
	// Thresholds lists the kubelet's eviction thresholds for free space, such as "10%" or "1Gi".
	Thresholds []string
	// KubeletDirs lists directories on the file systems to which the thresholds apply.
	KubeletDirs []string
	// HasNoReserve lets a restore use all free space, because the cluster is down without it.
	HasNoReserve bool
}

// Check returns an error if writing size bytes to dir would nearly fill its file system, or make the kubelet evict Pods.
func (d Disk) Check(dir string, size int64) error {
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
	if slices.ContainsFunc(d.KubeletDirs, func(other string) bool { return IsSameFileSystem(dir, other) }) {
		for _, threshold := range d.Thresholds {
			// A hundredth of the file system is left for others to write in the meantime.
			if bytes := ParseThreshold(threshold, total) + total/100; bytes > reserve {
				reserve = bytes
				reason = "the kubelet's eviction threshold of " + threshold
			}
		}
	}
	if d.HasNoReserve {
		reserve = 0
		reason = "what it holds now"
	}
	if free-size < reserve {
		return &SpaceError{Dir: dir, Reserve: reason}
	}
	return nil
}

// SpaceError means that a file system has too little free space.
type SpaceError struct {
	Dir string
	// Reserve describes the space that must stay free.
	Reserve string
}

// Error has no amounts, so that a lasting failure keeps its message.
func (e *SpaceError) Error() string {
	return fmt.Sprintf("%s has too little free space beyond %s", e.Dir, e.Reserve)
}

// IsSameFileSystem reports whether two paths are known to be on one file system.
func IsSameFileSystem(a, b string) bool {
	var statA, statB unix.Stat_t
	if unix.Stat(a, &statA) != nil || unix.Stat(b, &statB) != nil {
		return false
	}
	if statA.Dev == statB.Dev {
		return true
	}
	// Each btrfs subvolume has its own device, so the type and the size must do.
	var fsA, fsB unix.Statfs_t
	if unix.Statfs(a, &fsA) != nil || unix.Statfs(b, &fsB) != nil {
		return false
	}
	return isBtrfs(&fsA) && isBtrfs(&fsB) && fsA.Blocks == fsB.Blocks
}

// ParseThreshold returns the bytes that an eviction threshold stands for, given the capacity of its resource. It returns zero
// for a threshold that is disabled or invalid (pkg/kubelet/eviction, parseThresholdStatement).
func ParseThreshold(threshold string, total int64) int64 {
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
