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

// Progress is what an agent is doing in the middle of a change. It is for people alone.
type Progress struct {
	Step  string    `json:"step"`
	Since time.Time `json:"since"`
}

// SaveProgress replaces the record, without fsync. An empty step removes it.
func (s *Store) SaveProgress(progress Progress) error {
	if progress.Step != "" {
		return durable.WriteAdvisory(filepath.Join(s.dir, progressFile), progress)
	}
	if err := os.Remove(filepath.Join(s.dir, progressFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove progress: %w", err)
	}
	return nil
}

// ReadProgress returns the record, or nil if nothing is being done.
func ReadProgress(dir string) *Progress {
	progress := &Progress{}
	if readJSON(filepath.Join(dir, progressFile), progress) != nil {
		return nil
	}
	return progress
}
