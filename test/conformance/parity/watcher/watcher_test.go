package watcher

import (
	"bufio"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var (
	applies = flag.Int("applies", 10_000, "how often a revision is applied")
	seed    = flag.Uint64("seed", 0, "repeats a run's applies; 0: a new one")
)

// resumes is how many kills at least have to fall into the middle of an apply. When one falls is chance, so a run goes on until they did.
const resumes = 3

func TestAKubeletNeverMeetsAnythingButWholePods(t *testing.T) {
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano())
	}
	t.Logf("-seed %d", *seed)
	s := newSubject(t)
	w, err := Start(s.folder)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for s.lines() < *applies || s.outcomes["Resumed"] < resumes {
		if s.runUntilKilled(t); len(w.Faults()) > 0 || t.Failed() {
			break
		}
	}
	report := w.Stop()
	t.Logf("%d applies in %s, %v, killed %d times; "+
		"%d events, %d listings, %d reads, %d of what had changed, %d updates of the kubelet's file source",
		s.lines(), time.Since(began).Round(time.Second), s.outcomes, s.kills, report.Events, report.Listings, report.Reads, report.Decoded, report.Updates)
	for kind, text := range report.Faults {
		t.Errorf("%s: %s", kind, text)
	}
	if s.outcomes["Confirmed"] == 0 || s.outcomes["RolledBack"] == 0 || s.outcomes["Resumed"] < resumes || report.Events < s.lines() || report.Updates == 0 {
		t.Errorf("too little happened to prove anything")
	}
}

// subject is the program that changes the folder, over all its lives.
type subject struct {
	program, folder, state string
	random                 *rand.Rand
	outcomes               map[string]int
	kills                  int
}

func newSubject(t *testing.T) *subject {
	t.Helper()
	s := &subject{program: filepath.Join(t.TempDir(), "subject"), random: rand.New(rand.NewPCG(*seed, 1)), outcomes: map[string]int{}}
	if out, err := exec.Command("go", "build", "-o", s.program, "./subject").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// In memory, where fsync costs nothing: what is proved is the order of the renames.
	for _, folder := range []*string{&s.folder, &s.state} {
		made, err := os.MkdirTemp(inMemory(), "perch-watcher-")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { os.RemoveAll(made) }) //nolint:errcheck // the system's temporary folder
		*folder = made
	}
	return s
}

func inMemory() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}

func (s *subject) lines() int {
	n := 0
	for outcome, count := range s.outcomes {
		if outcome != "Resumed" {
			n += count
		}
	}
	return n
}

// runUntilKilled lets the program live for some applies, and kills it in the middle of one.
func (s *subject) runUntilKilled(t *testing.T) {
	t.Helper()
	command := exec.CommandContext(t.Context(), s.program, "-folder", s.folder, "-state", s.state, "-seed", seedOf(s.random))
	command.Env = append(os.Environ(), "GOGC=400") // The default spends a fifth of the time on collecting garbage.
	var complaints strings.Builder
	command.Stderr = &complaints
	out, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	const moments = 20_000
	moment := s.random.IntN(moments)
	lines := bufio.NewScanner(out)
	started, applied := time.Now(), 0
	maxApplies := 200
	if s.lines() >= *applies {
		maxApplies = 5 // Only kills in the middle of an apply are still missing.
	}
	for left := s.random.IntN(maxApplies); left > 0 && lines.Scan(); left-- {
		s.count(lines.Text())
		applied++
	}
	// On a busy machine, a fixed window would end before the next apply has written anything.
	window := max(20*time.Millisecond, time.Since(started)/time.Duration(max(applied, 1)))
	kill := time.AfterFunc(window*time.Duration(moment)/moments, func() { command.Process.Kill() }) //nolint:errcheck // Wait tells
	for lines.Scan() {
		s.count(lines.Text())
	}
	err = command.Wait()
	if kill.Stop() || complaints.Len() > 0 {
		t.Errorf("the subject ended by itself: %v: %s", err, complaints.String())
	}
	s.kills++
}

func (s *subject) count(line string) {
	outcome, _, _ := strings.Cut(line, " ")
	s.outcomes[outcome]++
}
