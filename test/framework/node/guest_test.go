//go:build package

package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// TestAGuestLeavesNoTrace asks the machine, not the guest. A guest whose test is killed goes the same way: its keeper does it.
func TestAGuestLeavesNoTrace(t *testing.T) {
	g, err := newGuest(t.Context(), Debian12)
	if err != nil {
		t.Fatal(err)
	}
	groups, err := trace.Groups(g.folder)
	if err != nil {
		t.Error(err)
	}
	if len(groups) < 3 || !isThere(g.Dir) || len(naming(t, g.folder)) == 0 {
		t.Error("nothing was noticed of a running guest: this test cannot fail")
	}
	if err := g.stop(); err != nil {
		t.Fatal(err)
	}
	for _, path := range append(groups, g.folder) {
		if isThere(path) {
			t.Errorf("left: %s", path)
		}
	}
	if left := naming(t, g.folder); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func isThere(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// naming finds the processes that have a folder in their command line or among their mounts.
func naming(t *testing.T, dir string) []string {
	t.Helper()
	processes, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, process := range processes {
		for _, file := range []string{"cmdline", "mountinfo"} {
			text, _ := os.ReadFile(filepath.Join(process, file)) // it may end under our hands
			if strings.Contains(string(text), dir) {
				found = append(found, process)
				break
			}
		}
	}
	return found
}
