package gitrig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// Both servers have to give git and gitsrc the same commits, and count: a measurement rests on it.
func TestGitAndTheFetcherGetTheSameCommitsFromBothServers(t *testing.T) {
	h := NewHistory(t, 25, map[string]string{"perch.yaml": "given\n"})
	h.Commit(40)
	h.Pack()
	h.AddPulls(300)
	program := BuildFetcher(t, t.TempDir())
	web, webWire := h.Serve("127.0.0.1")
	shell, shellWire, environment := ServeSSH(t, h.Repo)
	for _, c := range []struct {
		name, url   string
		environment []string
		wire        *gittest.TrafficCounter
	}{
		{"http", web, nil, webWire},
		{"ssh", shell, environment, shellWire},
	} {
		t.Run(c.name, func(t *testing.T) {
			clone := filepath.Join(t.TempDir(), "clone")
			counts(t, c.wire, func() { h.WithEnv(c.environment...).Git("clone", "-q", c.url, clone) })
			if got := h.Git("-C", clone, "rev-parse", "HEAD"); got != h.Head() {
				t.Errorf("git got %s, want %s", got, h.Head())
			}
			f := StartFetcher(t, program, c.url, filepath.Join(t.TempDir(), "cache"), c.environment)
			counts(t, c.wire, func() { f.Fetch(1, h.Head()) })
			next := h.Commit(1)
			counts(t, c.wire, func() { f.Fetch(2, next) })
			if a := f.Collect(); a.Heap == 0 || a.Goroutines == 0 {
				t.Errorf("the fetcher says of itself %+v", a)
			}
		})
	}
}

func counts(t *testing.T, w *gittest.TrafficCounter, do func()) {
	t.Helper()
	before := w.Bytes()
	do()
	if w.Bytes() == before || w.Connections() == 0 {
		t.Errorf("nothing was counted: %d bytes, %d connections", w.Bytes(), w.Connections())
	}
}

func TestAHistoryIsWhatItIsSaidToBe(t *testing.T) {
	h := NewHistory(t, 30, map[string]string{"perch.yaml": "given\n"})
	first := h.Head()
	h.Commit(50)
	h.AddPulls(7)
	h.Git("fsck", "--strict")
	if n := h.Git("rev-list", "--count", "main"); n != "51" {
		t.Errorf("%s commits, want 51", n)
	}
	if files := strings.Fields(h.Git("ls-tree", "-r", "--name-only", "main")); len(files) != 31 {
		t.Errorf("%d files, want 31", len(files))
	}
	for _, size := range strings.Fields(h.Git("ls-tree", "-r", "--format=%(objectsize)", "main", "apps")) {
		if len(size) != 4 || size > "4096" {
			t.Errorf("a manifest has %s bytes, want 1000 to 4096", size)
		}
	}
	for _, changed := range strings.Split(h.Git("log", "--format=tformat:|", "--name-only", first+"..main"), "|")[1:] {
		if n := len(strings.Fields(changed)); n < 1 || n > 3 {
			t.Errorf("a commit changes %d files, want 1 to 3", n)
		}
	}
	if _, err := os.Stat(filepath.Join(h.Dir, ".git/refs/pull")); err == nil {
		t.Error("the many refs are files of their own")
	}
}
