// Package attack proves that nobody who can write to the followed repository, or who stands in its server's place, changes a node or
// stops its agent: a table of attacks, and a table of servers that misbehave, against the real program and a real Git server.
package attack

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// perch is the program under test, built once.
var perch = agenttest.Perch()

func write(t testing.TB, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// shortDir is a folder whose path leaves room for the name of a socket in it, which has 107 bytes at most.
func shortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "a")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
