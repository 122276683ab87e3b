//go:build soak

package soak

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/gitrig"
)

// What a process may have more than in the first tenth. A leak of 25 bytes a poll, or of one file or goroutine in 20,000
// polls, is more than that over 90,000.
const (
	heapMargin     = 1 << 20  // bytes alive after a collection: indexes of packs, of which there are now more and now fewer
	heapPerCommit  = 1 << 10  // bytes: a commit adds about six objects, and each is in an index of a pack
	residentMargin = 16 << 20 // bytes: when the runtime gives memory back is its own affair
	filesMargin    = 4        // a connection is replaced, a pack is being read
	routinesMargin = 4        // an HTTP connection has two
)

// state is what a process holds, or the most that it held.
type state struct {
	heap, resident  int64 // bytes; heap after a collection
	files, routines int64
	objects, packs  int64 // bytes in its cache's objects, and in how many packs
	commits         int64 // made since the beginning
}

func stateOf(t *testing.T, f *gitrig.Fetcher, cache string, commits int) state {
	t.Helper()
	resident := residentOf(t, f.PID) // before the collection, which would flatter it
	a := f.Collect()
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", f.PID))
	if err != nil {
		t.Fatal(err)
	}
	return state{
		heap: int64(a.Heap), resident: resident, files: int64(len(files)), routines: int64(a.Goroutines),
		objects: sizeOf(t, objectsOf(cache)), packs: packsIn(t, cache), commits: int64(commits),
	}
}

func (s state) or(o state) state {
	return state{
		heap: max(s.heap, o.heap), resident: max(s.resident, o.resident), files: max(s.files, o.files), routines: max(s.routines, o.routines),
		objects: max(s.objects, o.objects), packs: max(s.packs, o.packs), commits: max(s.commits, o.commits),
	}
}

func (s state) String() string {
	return fmt.Sprintf("heap %.2f MiB, resident %.1f MiB, %d files, %d goroutines; objects %.2f MiB in %d packs",
		mebibytes(s.heap), mebibytes(s.resident), s.files, s.routines, mebibytes(s.objects), s.packs)
}

// compare fails if the process holds more than it did.
func (s state) compare(t *testing.T, first state) {
	t.Helper()
	for _, c := range []struct {
		what             string
		now, then, above int64
	}{
		{"bytes of heap", s.heap, first.heap, heapMargin + heapPerCommit*(s.commits-first.commits)},
		{"resident bytes", s.resident, first.resident, residentMargin},
		{"open files", s.files, first.files, filesMargin},
		{"goroutines", s.routines, first.routines, routinesMargin},
	} {
		if c.now > c.then+c.above {
			t.Errorf("%d %s, in the first tenth at most %d: it grew by more than %d", c.now, c.what, c.then, c.above)
		}
	}
}

func residentOf(t *testing.T, pid int) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "\nVmRSS:")
	words := strings.Fields(rest)
	if len(words) == 0 {
		t.Fatal("the fetcher has no memory")
	}
	kib, err := strconv.ParseInt(words[0], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return kib << 10
}

func mebibytes(n int64) float64 { return float64(n) / (1 << 20) }
