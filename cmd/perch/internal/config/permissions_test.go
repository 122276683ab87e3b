package config

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A disk that breaks is mounted read-only, and no line of a unit helps.
func TestAReadOnlyFolderMayBeABrokenDisk(t *testing.T) {
	c := AgentConfiguration{State: State{Dir: "/var/lib/perch"}}
	problems := CheckDirectories(c, func(string) error { return unix.EROFS })
	if text := problems.Error(); !strings.Contains(text, "ReadWritePaths=/var/lib/perch") || !strings.Contains(text, "dmesg") {
		t.Error(text)
	}
}
