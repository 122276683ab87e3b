//go:build linux

package tracer

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// decoder makes a Call of a system call's arguments.
type decoder struct {
	name   string
	decode func(args) Call
}

// calls are the system calls that change a disk, by number.
var calls = map[int]decoder{
	unix.SYS_OPENAT:          {"openat", func(a args) Call { return Call{Path: a.pathAt(0, 1), Flags: a.int(2)} }},
	unix.SYS_WRITE:           {"write", func(a args) Call { return Call{Path: a.file(0), Size: a.int(2)} }},
	unix.SYS_PWRITE64:        {"pwrite64", func(a args) Call { return Call{Path: a.file(0), Size: a.int(2)} }},
	unix.SYS_WRITEV:          {"writev", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_PWRITEV:         {"pwritev", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_SENDFILE:        {"sendfile", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_SPLICE:          {"splice", func(a args) Call { return Call{Path: a.file(2)} }},
	unix.SYS_COPY_FILE_RANGE: {"copy_file_range", func(a args) Call { return Call{Path: a.file(2)} }},
	unix.SYS_FALLOCATE:       {"fallocate", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_FTRUNCATE:       {"ftruncate", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_TRUNCATE:        {"truncate", func(a args) Call { return Call{Path: a.path(0)} }},
	unix.SYS_FSYNC:           {"fsync", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_FDATASYNC:       {"fdatasync", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_RENAMEAT:        {"renameat", func(a args) Call { return Call{Path: a.pathAt(0, 1), To: a.pathAt(2, 3)} }},
	unix.SYS_RENAMEAT2:       {"renameat2", func(a args) Call { return Call{Path: a.pathAt(0, 1), To: a.pathAt(2, 3), Flags: a.int(4)} }},
	unix.SYS_UNLINKAT:        {"unlinkat", func(a args) Call { return Call{Path: a.pathAt(0, 1), Flags: a.int(2)} }},
	unix.SYS_MKDIRAT:         {"mkdirat", func(a args) Call { return Call{Path: a.pathAt(0, 1)} }},
	unix.SYS_LINKAT:          {"linkat", func(a args) Call { return Call{Path: a.pathAt(0, 1), To: a.pathAt(2, 3)} }},
	unix.SYS_SYMLINKAT:       {"symlinkat", func(a args) Call { return Call{Path: a.pathAt(1, 2)} }},
	unix.SYS_FCHMOD:          {"fchmod", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_FCHOWN:          {"fchown", func(a args) Call { return Call{Path: a.file(0)} }},
	unix.SYS_FCHOWNAT:        {"fchownat", func(a args) Call { return Call{Path: a.pathAt(0, 1)} }},
	unix.SYS_FCHMODAT:        {"fchmodat", func(a args) Call { return Call{Path: a.pathAt(0, 1)} }},
}

// table are the calls that count, if they are below the roots.
func table(reading bool) map[int]decoder {
	if reading {
		return reads
	}
	changes := maps.Clone(calls)
	maps.Copy(changes, older)
	return changes
}

// reads are those that read it.
var reads = map[int]decoder{
	unix.SYS_OPENAT:     {"openat", func(a args) Call { return Call{Path: a.pathAt(0, 1), Flags: a.int(2)} }},
	unix.SYS_READ:       {"read", func(a args) Call { return Call{Path: a.file(0), Size: a.int(2)} }},
	unix.SYS_PREAD64:    {"pread64", func(a args) Call { return Call{Path: a.file(0), Size: a.int(2)} }},
	unix.SYS_GETDENTS64: {"getdents64", func(a args) Call { return Call{Path: a.file(0)} }},
}

// decode returns nil for a call that does not count.
func (t *trace) decode(tid int, info info) *Call {
	decoder, ok := t.table[info.number()]
	if !ok {
		return nil
	}
	call := decoder.decode(args{tid, info})
	call.Name = decoder.name
	if strings.HasPrefix(call.Name, "open") && (call.Flags&(unix.O_CREAT|unix.O_TRUNC) == 0) != t.program.Reads {
		return nil
	}
	if !t.counts(call.Path) && !t.counts(call.To) {
		return nil
	}
	return &call
}

func (t *trace) counts(path string) bool {
	return within(path, t.program.Roots) && !within(path, t.program.Except)
}

func within(path string, folders []string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") })
}

// args are the arguments of a call that a thread has entered.
type args struct {
	tid  int
	info info
}

func (a args) int(n int) int { return int(int32(a.info.arg(n))) }

// file is the path of an open file.
func (a args) file(n int) string { return a.link(fmt.Sprintf("fd/%d", a.int(n))) }

func (a args) link(name string) string {
	target, err := os.Readlink(fmt.Sprintf("/proc/%d/%s", a.tid, name))
	if err != nil {
		return ""
	}
	return target
}

// path is a path relative to the working folder.
func (a args) path(n int) string { return a.below(a.link("cwd"), n) }

// pathAt is a path relative to an open folder.
func (a args) pathAt(dir, n int) string {
	if a.int(dir) == unix.AT_FDCWD {
		return a.path(n)
	}
	return a.below(a.file(dir), n)
}

func (a args) below(dir string, n int) string {
	path := a.text(uintptr(a.info.arg(n)))
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// text reads a string of the program's memory, never across the end of a page: the next one may not be there.
func (a args) text(at uintptr) string {
	var text []byte
	page := make([]byte, os.Getpagesize())
	for len(text) < unix.PathMax {
		part := page[:len(page)-int(at)%len(page)]
		n, err := unix.ProcessVMReadv(a.tid, []unix.Iovec{{Base: &part[0], Len: uint64(len(part))}}, []unix.RemoteIovec{{Base: at, Len: len(part)}}, 0)
		if err != nil {
			return ""
		}
		if end := bytes.IndexByte(part[:n], 0); end >= 0 {
			return string(append(text, part[:end]...))
		}
		text, at = append(text, part[:n]...), at+uintptr(n)
	}
	return ""
}
