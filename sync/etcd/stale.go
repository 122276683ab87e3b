package etcd

import (
	"os"
	"time"
)

// copyTimeTolerance allows for tools that keep the modification time of a copy only to the second, such as tar and scp.
const copyTimeTolerance = time.Second

// IsLostAt reports whether a member that has used d would lose data by starting at next, because that place is empty or holds
// older data. A snapshot that was restored there does not count, unless a member has run on it since.
func (d Data) IsLostAt(next Data) bool {
	if !d.HasWAL() || d.IsKeptBy(next) {
		return false
	}
	if next.WALDir == "" { // An unknown place may hold anything.
		return next.IsEphemeral
	}
	if next.IsEmpty() {
		return true
	}
	lastWrite := next.findLastWrite()
	isOlder := !lastWrite.IsZero() && d.findLastWrite().Sub(lastWrite) > copyTimeTolerance
	return isOlder && !isRestoredWAL(next.WALDir)
}

// findLastWrite returns when the WAL was last written, or zero if that is unknown.
func (d Data) findLastWrite() (last time.Time) {
	entries, _ := os.ReadDir(d.WALDir) // The result is zero after an error.
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && isWALSegment(entry) && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}
