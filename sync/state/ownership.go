package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/nodeselect"
)

const ownershipFile = "own.json"

// Ownership holds the data about a confirmed revision other than its manifests. It is stored in a separate file,
// because older releases drop unknown fields from state.json.
type Ownership struct {
	// Files lists the files that perch owns, because a confirmed revision from Git has included them. The revision's other
	// files were adopted, and perch never removes them.
	Files []string `json:"files"`
	// Overrides lists the guard overrides from the revision's fleet file. A drift repair needs them again.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
}

// ownershipRecord is the content of own.json. It is written before the corresponding state, so it covers both the
// confirmed revision and the revision that is about to be confirmed.
type ownershipRecord struct {
	// Revisions is keyed by digest.
	Revisions map[string]Ownership `json:"revisions"`
}

// Ownership returns the ownership of the confirmed revision.
func (s *Store) Ownership() Ownership {
	if s.state.Confirmed == nil {
		return Ownership{}
	}
	return s.ownership[s.state.Confirmed.Digest]
}

// Confirm saves a state together with the ownership of its confirmed revision.
func (s *Store) Confirm(state State, ownership Ownership) error {
	slices.Sort(ownership.Files)
	next := map[string]Ownership{}
	if previous := s.state.Confirmed; previous != nil {
		next[previous.Digest] = s.Ownership()
		// The commit is recorded when it is replaced, because an older release may have confirmed it.
		state.Facts.addAlias(*previous)
	}
	next[state.Confirmed.Digest] = ownership
	if known, ok := s.ownership[state.Confirmed.Digest]; !ok || !reflect.DeepEqual(known, ownership) {
		if err := s.saveOwnership(next); err != nil {
			return err
		}
	}
	return s.Save(state)
}

func (s *Store) saveOwnership(ownership map[string]Ownership) error {
	if err := durable.WriteJSON(filepath.Join(s.dir, ownershipFile), ownershipRecord{ownership}); err != nil {
		return fmt.Errorf("save file ownership: %w", err)
	}
	s.ownership = ownership
	return nil
}

// readOwnership reads own.json. If the file lacks the confirmed revision, because it is corrupt or an older release
// confirmed that revision, the entry is derived from the facts and isDerived is true.
func (s *Store) readOwnership() (isDerived bool, err error) {
	data, err := os.ReadFile(filepath.Join(s.dir, ownershipFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read file ownership: %w", err)
	}
	var record ownershipRecord
	if err == nil && json.Unmarshal(data, &record) == nil {
		s.ownership = record.Revisions
	}
	confirmed := s.state.Confirmed
	if confirmed == nil {
		return false, nil
	}
	if _, known := s.ownership[confirmed.Digest]; known {
		return false, nil
	}
	s.ownership = map[string]Ownership{confirmed.Digest: s.deriveOwnership(*confirmed)}
	return true, nil
}

// deriveOwnership derives from the facts which files of a revision perch owns, namely those in a revision from Git that
// has run on this node. The revision itself does not count if its commit is also known under another digest, because it
// then includes adopted files. When in doubt, a file is not owned, so it is never removed by mistake.
func (s *Store) deriveOwnership(confirmed Origin) Ownership {
	reached := []string{}
	hasAdoptedFiles := false
	for _, revision := range s.state.Facts.Revisions {
		if revision.Reached {
			reached = append(reached, revision.Digest)
		}
		if revision.Digest != confirmed.Digest && slices.Contains(revision.Commits, confirmed.Commit) {
			hasAdoptedFiles = true
		}
	}
	stored, _ := ListRevisions(s.dir)
	for _, origin := range stored {
		if origin.Commit == confirmed.Commit && origin.Digest != confirmed.Digest {
			hasAdoptedFiles = true
		}
	}
	if confirmed.Commit != "" && !hasAdoptedFiles {
		reached = append(reached, confirmed.Digest)
	}
	inGit := map[string]bool{}
	for _, digest := range reached {
		if revision, err := s.Load(digest); err == nil && revision.Commit != "" {
			for _, manifest := range revision.Manifests {
				inGit[manifest.File] = true
			}
		}
	}
	ownership := Ownership{Files: []string{}}
	if revision, err := s.Load(confirmed.Digest); err == nil {
		for _, manifest := range revision.Manifests {
			if inGit[manifest.File] {
				ownership.Files = append(ownership.Files, manifest.File)
			}
		}
	}
	return ownership
}
