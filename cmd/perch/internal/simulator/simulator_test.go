// Package simulator plays every order of events to whole nodes and fleets. It has nothing but tests.
package simulator

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

var (
	simulateSeed   = flag.Uint64("simulate.seed", 0, "play this sequence of events alone, and print it")
	simulateRuns   = flag.Int("simulate.runs", 30, "how many sequences of events are played")
	simulateFleets = flag.Bool("simulate.fleets", true, "some have three nodes")
	simulateTwice  = flag.Int("simulate.twice", 2, "how many are played twice, to see that they are the same")
	simulateFrom   = flag.Uint64("simulate.from", 1, "the seed of the first one")
	simulateFor    = flag.Duration("simulate.for", 0, "after what time no other one is begun; 0: all are played")
)

// Whole nodes and fleets go through sequences of events that chance puts together. What each of them has to hold is in the *_invariants_test.go files.
func TestEveryOrderOfEvents(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // there is memory enough for many small worlds
	lab := newLab(t)
	if *simulateSeed != 0 {
		events := sequence(*simulateSeed)
		run := lab.play(t, *simulateSeed, events, true)
		saveTrace(t, *simulateSeed, run)
		t.Logf("%s\n%s", run.story, run.broken)
		if run.broken != "" {
			t.Error(lab.shortest(t, *simulateSeed, events, run.broken))
		}
		return
	}
	s, before := search{lab: lab, seeds: listSeeds(*simulateRuns, failedSequenceSeeds), began: time.Now()}, worked()
	t.Run("", func(t *testing.T) {
		for range runtime.GOMAXPROCS(0) {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				s.play(t)
			})
		}
	})
	each := (worked() - before) / time.Duration(max(1, s.played.Load()))
	t.Logf("%d sequences in %s, each with %s of a processor", s.played.Load(), time.Since(s.began).Round(time.Second), each.Round(100*time.Microsecond))
}

func replayHint(seed uint64) string {
	return fmt.Sprintf("seed %d; to replay it, run: make simulate SEED=%d", seed, seed)
}

// worked is for how long this process has had a processor.
func worked() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// search looks for promises that some sequence breaks.
type search struct {
	*lab
	seeds         []uint64
	began         time.Time
	begun, played atomic.Uint64 // sequences
	told          sync.Map      // the promises that were broken: one story each is enough
	ended         atomic.Bool   // one is enough, as with -failfast
}

func (s *search) play(t *testing.T) {
	for !s.ended.Load() && (*simulateFor == 0 || time.Since(s.began) < *simulateFor) {
		n := s.begun.Add(1) - 1
		if n >= uint64(len(s.seeds)) {
			return
		}
		seed := s.seeds[n]
		events := sequence(seed)
		run := s.lab.play(t, seed, events, false)
		saveTrace(t, seed, run)
		broken := run.broken
		s.played.Add(1)
		if broken == "" {
			continue
		}
		s.ended.Store(flag.Lookup("test.failfast").Value.String() == "true")
		if _, before := s.told.LoadOrStore(promise(broken), true); !before {
			after := time.Since(s.began).Round(time.Second)
			t.Errorf("%s\nfound after %d sequences and %s", s.shortest(t, seed, events, broken), n+1, after)
		} else {
			t.Errorf("%s\n%s", broken, replayHint(seed)) // it may have another cause
		}
	}
}

// A seed is worth something only if it tells the same story each time.
func TestASeedTellsTheSameStoryEachTime(t *testing.T) {
	lab := newLab(t)
	for seed := *simulateFrom; seed < *simulateFrom+uint64(*simulateTwice); seed++ {
		begin := startOf(seed)
		begin.isTraced = true
		first := lab.playFrom(t, begin, sequence(seed), true)
		second := lab.playFrom(t, begin, sequence(seed), true)
		if first.story != second.story {
			t.Errorf("seed %d: %s", seed, parting(first.story, second.story))
		}
		if first.trace != second.trace {
			t.Errorf("seed %d, trace: %s", seed, parting(first.trace, second.trace))
		}
	}
}

// parting is where two stories part.
func parting(first, second string) string {
	a, b := strings.Split(first, "\n"), strings.Split(second, "\n")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d of %d:\n%s\nand then:\n%s", i, len(a), strings.Join(a[max(0, i-2):min(len(a), i+3)], "\n"), strings.Join(b[max(0, i-2):min(len(b), i+3)], "\n"))
		}
	}
	return "one is longer"
}

// lab is what all sequences share.
type lab struct {
	t        *testing.T
	root     string
	inMemory bool // it lies there

	mutex  sync.Mutex
	worlds int
	store  *fakes.ObjectStore // of the commits
	dir    string             // where it lies
	before string             // and the one before
}

func newLab(t *testing.T) *lab {
	l := &lab{t: t}
	if memory, err := os.MkdirTemp("/dev/shm", "perch-simulate-"); err == nil { // its fsync costs nothing
		t.Cleanup(func() { os.RemoveAll(memory) }) //nolint:errcheck // the test is over
		t.Setenv("TMPDIR", memory)
		l.root, l.inMemory = memory, true // t.TempDir ignores TMPDIR after its first call, or if GOTMPDIR is set.
	} else {
		l.root = t.TempDir()
	}
	watchDisks(l.root)
	return l
}

// place is where the next world has its disks and its commits. The latter lie elsewhere now and then, else a million worlds would fill the memory; the place before may
// be in use still.
func (l *lab) place() (disks string, commits *fakes.ObjectStore) {
	const few = 5000 // worlds
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.worlds++; l.worlds%few == 1 {
		os.RemoveAll(l.before) //nolint:errcheck // it goes with the test
		repo := gittest.New(l.t)
		l.store, l.before, l.dir = fakes.NewObjectStore(repo), l.dir, repo.Dir
	}
	return filepath.Join(l.root, fmt.Sprint("w", l.worlds)), l.store
}

// playResult is the result of playing a sequence.
type playResult struct {
	story  string // This is empty unless the sequence was played aloud.
	trace  string // This is empty unless the world was traced.
	broken string // This describes the first violation of an invariant, if there was one.
}

// play plays a sequence in the world of a seed.
func (l *lab) play(t *testing.T, seed uint64, events []event, aloud bool) playResult {
	begin := startOf(seed)
	begin.isTraced = *simulateTrace != ""
	return l.playFrom(t, begin, events, aloud)
}

// playFrom is play with a given start.
func (l *lab) playFrom(t *testing.T, begin start, events []event, aloud bool) (run playResult) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, l, begin, aloud)
		defer w.end()
		for _, e := range events {
			time.Sleep(e.after)
			w.say("", "%s", e)
			w.do(e)
			synctest.Wait() // until all have heard of it that do so at once
			if w.broken() != "" {
				break
			}
		}
		if w.begin.lasts || slices.ContainsFunc(events, func(e event) bool { return e.nth > 0 }) {
			time.Sleep(12 * time.Minute) // until all have asked Git again
		}
		if w.broken() == "" {
			w.calm()
		}
		run = playResult{story: w.told(), trace: w.formatTrace(), broken: w.broken()}
	})
	return run
}

// shortest leaves out of a sequence what it does not need to break the same promise, and tells the rest as a story.
func (l *lab) shortest(t *testing.T, seed uint64, events []event, broken string) string {
	left, tries := events, 0
	for size := len(left) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(left) && tries < 300; tries++ {
			fewer := append(append([]event(nil), left[:at]...), left[at+size:]...)
			if promise(l.play(t, seed, fewer, false).broken) == promise(broken) {
				left = fewer
				continue
			}
			at += size
		}
	}
	run := l.play(t, seed, left, true)
	now := run.broken
	if now == "" {
		now = broken + " (not each time)"
	}
	return fmt.Sprintf("%s\n%d of %d events:\n%s%s", now, len(left), len(events), run.story, replayHint(seed))
}

// promise is the name of the one that was broken.
func promise(broken string) string {
	name, _, _ := strings.Cut(broken, ":")
	return name
}
