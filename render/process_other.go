//go:build !linux

package render

import (
	"os/exec"
	"runtime/debug"
)

func killWithParent(*exec.Cmd) {}

func limitMemory() error {
	debug.SetMemoryLimit(maxChildMemoryBytes / 2)
	return nil
}
