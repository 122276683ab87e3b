package monitor_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
)

// An old file would show old values for ever, and make node_exporter refuse the new one.
func TestTheFileOfMetricsFollowsTheConfiguration(t *testing.T) {
	state, folder, elsewhere := t.TempDir(), t.TempDir(), t.TempDir()
	others := filepath.Join(folder, "others.prom")
	if err := os.WriteFile(others, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(folder, "perch.prom"), filepath.Join(folder, "perch_cp-1.prom"), filepath.Join(elsewhere, "perch.prom"), ""} {
		if err := monitor.MoveTextfile(state, path); err != nil {
			t.Fatal(err)
		}
		if path != "" {
			if err := os.WriteFile(path, []byte("perch_x 1\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		found, _ := filepath.Glob(filepath.Join(folder, "perch*"))
		more, _ := filepath.Glob(filepath.Join(elsewhere, "perch*"))
		if found = append(found, more...); len(found) > 1 || len(found) == 1 && found[0] != path {
			t.Errorf("with metrics.textfile %q there are %v", path, found)
		}
	}
	if _, err := os.Stat(others); err != nil {
		t.Errorf("another's file: %v", err)
	}
}
