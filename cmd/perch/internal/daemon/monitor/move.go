package monitor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/durable"
)

// lastPathFile is the file in the state directory that stores the previous value of metrics.textfile.
const lastPathFile = "textfile"

// MoveTextfile moves the metrics file from its previous location to path, or removes it if path is empty. A leftover
// file would export stale values forever, and node_exporter drops metrics that appear in two files in one directory.
func MoveTextfile(stateDir, path string) error {
	recordPath := filepath.Join(stateDir, lastPathFile)
	data, err := os.ReadFile(recordPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	previousPath := strings.TrimSuffix(string(data), "\n")
	if previousPath == path {
		return nil
	}
	// Rename fails across file systems. In that case, remove the old file instead.
	if previousPath != "" && (path == "" || os.Rename(previousPath, path) != nil) {
		if err := os.Remove(previousPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove previous metrics.textfile: %w", err)
		}
	}
	return durable.WriteFile(recordPath, []byte(path+"\n"))
}
