//go:build crash

package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/integration/crash/powercut"
	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// recording is everything that a run did to its node's disk.
type recording struct {
	calls []tracer.Call // all that would change it, also those that failed
	steps []step        // those that succeeded
	reads []tracer.Call // all that read it
}

// step is a call that took effect, by paths relative to the node, and what the file held after it.
type step struct {
	tracer.Call
	data   string
	folder bool
}

func (s step) isSync() bool { return s.Name == "fsync" || s.Name == "fdatasync" }

// record runs a scenario from its beginning.
func record(t *testing.T, r *rig) recording {
	t.Helper()
	recorded := recording{reads: recordReads(t, r)}
	if err := r.restore(); err != nil {
		t.Fatal(err)
	}
	observer := tracer.Observer{
		Enter: func(call tracer.Call) tracer.Action {
			recorded.calls = append(recorded.calls, r.relative(call))
			return tracer.Action{}
		},
		Done: func(call tracer.Call, errno unix.Errno) {
			if errno != 0 {
				return
			}
			info, err := os.Stat(call.Path)   // fails for what has gone, or has another name now
			data, _ := os.ReadFile(call.Path) // fails for a folder, too
			recorded.steps = append(recorded.steps, step{r.relative(call), string(data), err == nil && info.IsDir()})
		},
	}
	ended, err := r.run(1, &observer)
	if err != nil || ended.crash() != "" {
		t.Fatalf("the undisturbed run failed: %v %s", err, ended.crash())
	}
	return recorded
}

// recordReads runs a scenario from its beginning once more. Of what is read of one file at a time only the first part counts:
// perch makes the same of a failure in any.
func recordReads(t *testing.T, r *rig) []tracer.Call {
	t.Helper()
	if err := r.restore(); err != nil {
		t.Fatal(err)
	}
	var reads []tracer.Call
	var before tracer.Call
	ended, err := r.runReads(1, &tracer.Observer{Enter: func(call tracer.Call) tracer.Action {
		if before.Name == "openat" && call.Name != "openat" {
			reads = append(reads, r.relative(call))
		}
		before = call
		return tracer.Action{}
	}})
	if err != nil || ended.crash() != "" {
		t.Fatalf("the undisturbed run failed: %v %s", err, ended.crash())
	}
	return reads
}

func (r *rig) relative(call tracer.Call) tracer.Call {
	short := func(path string) string {
		relative, err := filepath.Rel(r.node(), path)
		if path == "" || err != nil {
			return path
		}
		return relative
	}
	call.Path, call.To = short(call.Path), short(call.To)
	return call
}

// apply does to a disk what a step did.
func (s step) apply(disk *powercut.Disk) error {
	switch name := strings.TrimRight(s.Name, "2"); name {
	case "open", "openat", "creat":
		disk.Create(s.Path)
		if s.Flags&unix.O_TRUNC != 0 {
			disk.Write(s.Path, "")
		}
	case "write", "pwrite64", "writev", "ftruncate", "fallocate", "copy_file_range":
		disk.Write(s.Path, s.data)
	case "fsync", "fdatasync":
		disk.Sync(s.Path)
	case "rename", "renameat":
		disk.Rename(s.Path, s.To)
	case "unlink", "unlinkat", "rmdir":
		disk.Remove(s.Path)
	case "mkdir", "mkdirat":
		disk.Mkdir(s.Path)
	case "chmod", "fchmod", "fchmodat", "fchown", "fchownat":
	default:
		return fmt.Errorf("the model of the disk does not know %s", s.Call)
	}
	return nil
}
