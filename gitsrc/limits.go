package gitsrc

import (
	"fmt"
	"reflect"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// Limits bounds what one repository may cost this node. A field that is zero
// means its default. Files, TotalBytes and FileBytes count over all reads of
// one Commit's FS; a file that is read twice counts once.
type Limits struct {
	FileBytes     int64 `json:"fileBytes,omitempty"`   // bytes in one file
	Files         int64 `json:"files,omitempty"`       // different files read from one commit
	TotalBytes    int64 `json:"totalBytes,omitempty"`  // bytes in all files read from one commit
	Depth         int64 `json:"-"`                     // names in a path: "a/b/c" has 3
	PathBytes     int64 `json:"-"`                     // bytes in a path
	FolderEntries int64 `json:"-"`                     // entries in one folder
	FetchBytes    int64 `json:"fetchBytes,omitempty"`  // bytes that one fetch downloads
	Objects       int64 `json:"objects,omitempty"`     // objects that one fetch downloads
	ObjectBytes   int64 `json:"objectBytes,omitempty"` // bytes in any one object of it, which is held in memory
	UnfoldedBytes int64 `json:"-"`                     // bytes in all of its objects together: a few kilobytes can unfold to days of work
	DeltaDepth    int64 `json:"-"`                     // objects that are each the difference to the one before
	RefListBytes  int64 `json:"-"`                     // bytes in the list of refs, which every poll downloads
}

// The defaults are far above what a repository of manifests needs and far
// below what would hurt a small node.
const (
	DefaultFileBytes     = 1 << 20   // 1 MiB
	DefaultFiles         = 10_000    // files
	DefaultTotalBytes    = 64 << 20  // 64 MiB
	DefaultDepth         = 32        // names
	DefaultPathBytes     = 1024      // bytes
	DefaultFolderEntries = 10_000    // entries
	DefaultFetchBytes    = 256 << 20 // 256 MiB
	DefaultObjects       = 1_000_000 // objects, about 64 MB of memory while they are indexed
	DefaultObjectBytes   = 32 << 20  // 32 MiB
	DefaultUnfoldedBytes = 4 << 30   // 4 GiB, about half a minute of one core
	DefaultDeltaDepth    = 4095      // objects; git writes no deeper ones
	DefaultRefListBytes  = 16 << 20  // 16 MiB, about 250,000 refs
)

// LimitError says that the repository is larger than Limits allow. Path is
// the file or folder, and empty when the limit is on a fetch.
type LimitError = limit.Error

var defaults = Limits{
	FileBytes: DefaultFileBytes, Files: DefaultFiles, TotalBytes: DefaultTotalBytes,
	Depth: DefaultDepth, PathBytes: DefaultPathBytes, FolderEntries: DefaultFolderEntries,
	FetchBytes: DefaultFetchBytes, Objects: DefaultObjects, ObjectBytes: DefaultObjectBytes,
	UnfoldedBytes: DefaultUnfoldedBytes, DeltaDepth: DefaultDeltaDepth, RefListBytes: DefaultRefListBytes,
}

func (l Limits) withDefaults() Limits {
	for i, field := range reflect.ValueOf(&l).Elem().Fields() {
		if field.IsZero() {
			field.Set(reflect.ValueOf(defaults).FieldByIndex(i.Index))
		}
	}
	return l
}

func (l Limits) validate() error {
	for field, value := range reflect.ValueOf(l).Fields() {
		if value.Int() < 0 {
			return fmt.Errorf("limit %s: %d is negative", field.Name, value.Int())
		}
	}
	return nil
}
