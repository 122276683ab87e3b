package attack

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// snapshot is all that can be seen of a node's staticPodPath: names, inodes, times, modes and bytes.
func snapshot(t testing.TB, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&b, "%s inode %d %s %s\n%s\n", e.Name(), info.Sys().(*syscall.Stat_t).Ino, info.Mode(), info.ModTime(), content)
	}
	return b.String()
}
