package manifestdir

import "syscall"

// findTimestamps returns the fields that hold atime and ctime, whose names depend on the operating system.
func findTimestamps(stat *syscall.Stat_t) (accessTime, changeTime *syscall.Timespec) {
	return &stat.Atim, &stat.Ctim
}
