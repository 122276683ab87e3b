package node

import (
	_ "embed"
	"os"
	"path/filepath"
)

//go:embed systemctl.sh
var systemctlStub []byte

// InstallPerch creates a directory with a perch binary and a replacement for systemctl, and returns it for use in PATH.
// The agent that the replacement starts logs to perch.log in that directory, and ends with the node.
func (n *Node) InstallPerch(binary string) (string, error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(n.Dir, "bin")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	if err := os.Symlink(binary, filepath.Join(dir, "perch")); err != nil {
		return "", err
	}
	return dir, os.WriteFile(filepath.Join(dir, "systemctl"), systemctlStub, 0o700) //nolint:gosec // The script must be executable.
}
