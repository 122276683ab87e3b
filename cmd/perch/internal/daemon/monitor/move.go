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

// lastPathFile is a file in the agent's state folder. It has the last path of metrics.textfile.
const lastPathFile = "textfile"

// Move moves the file of metrics to its configured path, or removes it if there is none. An old file would show old values for ever. And
// node_exporter shows no metrics that are in two files of one folder.
func Move(state, path string) error {
	remembered := filepath.Join(state, lastPathFile)
	data, err := os.ReadFile(remembered)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	before := strings.TrimSuffix(string(data), "\n")
	if before == path {
		return nil
	}
	if before != "" && (path == "" || os.Rename(before, path) != nil) { // which fails from one file system to another
		if err := os.Remove(before); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove the old metrics.textfile: %w", err)
		}
	}
	return durable.WriteFile(remembered, []byte(path+"\n"))
}
