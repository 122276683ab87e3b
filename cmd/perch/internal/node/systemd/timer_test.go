package systemd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindRenewalProgram_SearchesLikeTheUnit(t *testing.T) {
	// ProtectHome= and PrivateTmp= hide /tmp, but not necessarily $TMPDIR.
	t.Setenv("TMPDIR", "/tmp")
	dir := filepath.Join(t.TempDir(), "bin")
	spacedDir := dir + " 2"
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(dir, spacedDir); err != nil {
		t.Fatal(err)
	}
	for name, script := range map[string]string{"systemctl": `echo "$PROPERTIES"`, "test-program": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	for name, tt := range map[string]struct {
		properties string
		want       bool
	}{
		"the operator's PATH does not count":    {"Environment=PATH=/usr/bin:/opt/bin", false},
		"a drop-in can extend the unit's PATH":  {"Environment=A=b PATH=/usr/bin:" + dir + " C=d", true},
		"the PATH may be quoted":                {`Environment="PATH=` + spacedDir + `"`, true},
		"another variable does not count":       {"Environment=MANPATH=" + dir, false},
		"a directory that the unit hides fails": {"Environment=PATH=" + dir + "\nProtectHome=yes", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("PROPERTIES", tt.properties)
			if got, searchPath := FindRenewalProgram(t.Context(), "test-program"); got != tt.want {
				t.Errorf("got %t for the PATH %s", got, searchPath)
			}
		})
	}
	t.Run("the default is the PATH of the packaged unit", func(t *testing.T) {
		unit, err := os.ReadFile("../../../../../packaging/" + RenewalService)
		if err != nil || !strings.Contains(string(unit), "\nEnvironment=PATH="+defaultRenewalPath+"\n") {
			t.Errorf("got the error %v and the unit\n%s", err, unit)
		}
	})
}
