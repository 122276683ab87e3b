package kubelet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadLog_ReturnsTheEndOfTheOutput(t *testing.T) {
	const prefix = "2026-01-02T03:04:05.000000006Z stderr "
	path := filepath.Join(t.TempDir(), "0.log")
	log := strings.Repeat(prefix+"F usage\n", maxLogBytes/10) + prefix + "F \n" + prefix + "P Error: a long\n" + prefix + "F  line\n"
	if err := os.WriteFile(path, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	got := readLog(path)
	if rest := strings.ReplaceAll(got, "usage\n", ""); rest != "\nError: a long line\n" || len(got) > maxLogBytes {
		t.Errorf("readLog() = %d bytes that end in %q", len(got), rest)
	}
}
