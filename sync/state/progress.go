package state

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const progressFile = "progress.json"

// Progress describes the current step of a change. It is only used for display.
type Progress struct {
	Step  string    `json:"step"`
	Since time.Time `json:"since"`
}

// SaveProgress replaces the stored progress without fsync. An empty step removes it.
func (s *Store) SaveProgress(progress Progress) error {
	if progress.Step != "" {
		return durable.WriteJSONNoSync(filepath.Join(s.dir, progressFile), progress)
	}
	if err := os.Remove(filepath.Join(s.dir, progressFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove progress: %w", err)
	}
	return nil
}

// ReadProgress returns the stored progress, or nil if no step is in progress.
func ReadProgress(dir string) *Progress {
	return durable.ReadJSONOrZero[*Progress](filepath.Join(dir, progressFile))
}
