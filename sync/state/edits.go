package state

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	editsFile = "edits.json"
	editsDir  = "edits"
	// maxEditCopies limits the copies of repaired edits, because another tool may keep writing a manifest.
	maxEditCopies = 20
)

// Edits is the content of edits.json. It holds the facts that decide whether a manual edit is kept.
type Edits struct {
	// Broken holds the Pods that were last seen unready or crashing without any edit, by file name.
	Broken map[string]BrokenPod `json:"broken,omitempty"`
	// Pushed holds the edits that were found to equal a commit ahead of the node, by file name.
	Pushed map[string]PushedEdit `json:"pushed,omitempty"`
	// Saved lists the edits that perch has replaced, oldest first.
	Saved []SavedEdit `json:"saved,omitempty"`
}

// BrokenPod describes a confirmed manifest that has stopped working.
type BrokenPod struct {
	Digest string `json:"digest"`
	// IsStamped is true if perch had written the file.
	IsStamped bool `json:"stamped,omitempty"`
	// Volumes lists the digests of the volumes that the Pod mounts.
	Volumes []string `json:"volumes,omitempty"`
	// MayBeStarting is true if the Pod was only unready, without a recent crash. Restarts is then its restart count at that time.
	MayBeStarting bool  `json:"starting,omitempty"`
	Restarts      int32 `json:"restarts,omitempty"`
}

// PushedEdit describes an edit that a commit also makes.
type PushedEdit struct {
	Digest string `json:"digest"`
	// Base is the digest of the confirmed manifest that was edited.
	Base string `json:"base"`
}

// SavedEdit describes the copy of a file that perch has replaced.
type SavedEdit struct {
	// File is the name of a manifest, or the path of a mounted file.
	File string    `json:"file"`
	Copy string    `json:"copy"`
	Time time.Time `json:"time"`
	// UnprovenDigest is the digest of the manifest that the edit was made to, until its Pod has been seen working again.
	UnprovenDigest string `json:"unproven,omitempty"`
}

// ReadEdits returns the stored facts. Without them, every edit is repaired, and put back if its repair fails.
func ReadEdits(dir string) Edits {
	return durable.ReadJSONOrZero[Edits](filepath.Join(dir, editsFile))
}

// SaveEdits stores the facts durably, because a node that is being repaired is often rebooted.
func SaveEdits(dir string, edits Edits) error {
	return durable.WriteJSON(filepath.Join(dir, editsFile), edits)
}

// AddCopy writes the content of an edited file to the state directory, and lists it in Saved. It removes the oldest copies.
func (e *Edits) AddCopy(dir string, saved SavedEdit, data []byte) error {
	copies := filepath.Join(dir, editsDir)
	if err := os.MkdirAll(copies, 0o700); err != nil {
		return err
	}
	isUsed := func(other SavedEdit) bool { return other.Copy == saved.Copy }
	for i := 0; saved.Copy == "" || slices.ContainsFunc(e.Saved, isUsed); i++ {
		saved.Copy = filepath.Join(copies, fmt.Sprintf("%s-%d-%s", saved.Time.Format("20060102T150405Z"), i, filepath.Base(saved.File)))
	}
	if err := durable.WriteFile(saved.Copy, data); err != nil {
		return err
	}
	e.Saved = append(e.Saved, saved)
	for ; len(e.Saved) > maxEditCopies; e.Saved = e.Saved[1:] {
		if err := os.Remove(filepath.Join(copies, filepath.Base(e.Saved[0].Copy))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
