package config

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestNewServiceWriteCheck_AppliesTheCapabilitiesOfTheUnit(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give a directory to another user")
	}
	dir := t.TempDir()
	foreign := filepath.Join(dir, "foreign")
	if err := errors.Join(os.Mkdir(foreign, 0o750), os.Chown(foreign, 999, 0)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	for capabilities, want := range map[string]error{"cap_sys_ptrace": unix.EACCES, "cap_dac_override cap_sys_ptrace": nil} {
		script := "#!/bin/sh\nprintf '%s\\n' LoadState=loaded ProtectSystem=strict ReadWritePaths=-" + dir + " User= 'CapabilityBoundingSet=" + capabilities + "'\n"
		if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil { //nolint:gosec // It is a program.
			t.Fatal(err)
		}
		checkWritable := NewServiceWriteCheck(t.Context())
		if got := checkWritable(foreign + "/missing/volumes"); !errors.Is(got, want) || checkWritable(dir) != nil {
			t.Errorf("with %s, got %v, want %v only for the directory of another user", capabilities, got, want)
		}
	}
	if err := CheckWritable(foreign); err != nil {
		t.Errorf("this process has lost its capabilities: %v", err)
	}
}
