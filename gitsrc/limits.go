package gitsrc

import (
	"fmt"
	"reflect"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// Limits restricts the resources that a repository can consume on this node. Zero fields use their defaults. Files and
// TotalBytes are cumulative across all reads from the FS of a Commit; a file that is read twice counts once.
type Limits struct {
	// FileBytes is the maximum size of a file.
	FileBytes int64 `json:"fileBytes,omitempty"`
	// Files is the maximum number of distinct files read from a commit.
	Files int64 `json:"files,omitempty"`
	// TotalBytes is the maximum total size of the files read from a commit.
	TotalBytes int64 `json:"totalBytes,omitempty"`
	// Depth is the maximum number of elements in a path. For example, "a/b/c" has three.
	Depth int64 `json:"-"`
	// PathBytes is the maximum length of a path.
	PathBytes int64 `json:"-"`
	// FolderEntries is the maximum number of entries in a directory.
	FolderEntries int64 `json:"-"`
	// FetchBytes is the maximum size of a download.
	FetchBytes int64 `json:"fetchBytes,omitempty"`
	// Objects is the maximum number of objects in a download.
	Objects int64 `json:"objects,omitempty"`
	// ObjectBytes is the maximum size of a downloaded object that may be held in memory. A file that exceeds FileBytes
	// is never read, so it may have up to FetchBytes.
	ObjectBytes int64 `json:"objectBytes,omitempty"`
	// UnfoldedBytes is the maximum total size of the objects in a download after decompression. Without it, a few
	// kilobytes could expand into days of work.
	UnfoldedBytes int64 `json:"-"`
	// DeltaDepth is the maximum length of a delta chain.
	DeltaDepth int64 `json:"-"`
	// RefListBytes is the maximum size of the ref list, which is downloaded on every poll.
	RefListBytes int64 `json:"-"`
}

// The default limits are far above the needs of a manifest repository and far below the capacity of a small node.
const (
	DefaultFileBytes     = 1 << 20 // 1 MiB
	DefaultFiles         = 10_000
	DefaultTotalBytes    = 64 << 20 // 64 MiB
	DefaultDepth         = 32
	DefaultPathBytes     = 1024
	DefaultFolderEntries = 10_000
	DefaultFetchBytes    = 256 << 20 // 256 MiB
	// DefaultObjects corresponds to about 64 MB of memory during indexing.
	DefaultObjects     = 1_000_000
	DefaultObjectBytes = 32 << 20 // 32 MiB
	// DefaultUnfoldedBytes is 4 GiB, which takes one core about 30 seconds to process.
	DefaultUnfoldedBytes = 4 << 30
	// DefaultDeltaDepth is the length of the longest delta chain that Git writes.
	DefaultDeltaDepth = 4095
	// DefaultRefListBytes is 16 MiB, which is enough for about 250,000 refs.
	DefaultRefListBytes = 16 << 20
)

// LimitError indicates that the repository exceeds one of the Limits. Its Path is the offending file or directory, and
// is empty if the limit applies to a whole fetch.
type LimitError = limit.Error

var defaultLimits = Limits{
	FileBytes:     DefaultFileBytes,
	Files:         DefaultFiles,
	TotalBytes:    DefaultTotalBytes,
	Depth:         DefaultDepth,
	PathBytes:     DefaultPathBytes,
	FolderEntries: DefaultFolderEntries,
	FetchBytes:    DefaultFetchBytes,
	Objects:       DefaultObjects,
	ObjectBytes:   DefaultObjectBytes,
	UnfoldedBytes: DefaultUnfoldedBytes,
	DeltaDepth:    DefaultDeltaDepth,
	RefListBytes:  DefaultRefListBytes,
}

func (l Limits) withDefaults() Limits {
	for i, field := range reflect.ValueOf(&l).Elem().Fields() {
		if field.IsZero() {
			field.Set(reflect.ValueOf(defaultLimits).FieldByIndex(i.Index))
		}
	}
	return l
}

func (l Limits) validate() error {
	for field, value := range reflect.ValueOf(l).Fields() {
		if value.Int() < 0 {
			return fmt.Errorf("limit %s must not be negative, got %d", field.Name, value.Int())
		}
	}
	return nil
}
