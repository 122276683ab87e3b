package scaffold

import (
	"os"
	"path/filepath"
)

// sourceIgnore excludes a directory from the artifacts of Flux, which reads such a file at any depth
// (github.com/fluxcd/pkg/sourceignore, LoadIgnorePatterns).
const sourceIgnore = `# This file keeps Flux out of this directory. Flux would fail on the fleet file, and apply static Pods as ordinary ones.
*
`

// HideFromFlux adds a .sourceignore file to the directory of a cluster.
func HideFromFlux(dir string) error {
	return os.WriteFile(filepath.Join(dir, ".sourceignore"), []byte(sourceIgnore), 0o644) //nolint:gosec // The file is meant to be committed.
}
