package state

import (
	"path/filepath"

	"github.com/perch-gitops/perch/internal/durable"
)

const hostFilesFile = "host-files.json"

// ReadHostFiles returns the host paths that Pods have needed, and that the agent has seen to exist.
func ReadHostFiles(dir string) []string {
	return durable.ReadJSONOrZero[[]string](filepath.Join(dir, hostFilesFile))
}

// SaveHostFiles records those paths. The file is advisory.
func SaveHostFiles(dir string, paths []string) error {
	return durable.WriteJSONNoSync(filepath.Join(dir, hostFilesFile), paths)
}
