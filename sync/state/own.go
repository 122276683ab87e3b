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

const ownFile = "own.json"

// Own is what perch knows of a confirmed revision besides its manifests. It has a file of its own, since an older perch drops unknown fields of
// state.json.
type Own struct {
	// Files are perch's own: a revision of Git that was confirmed has named them. perch only found the revision's other files on
	// the node, and never removes them.
	Files []string `json:"files"`
	// Overrides are those of the revision's fleet file. A heal of the revision needs them again.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
}

// ownRecord is the file. It is written before the state that it goes with, so it holds the revision that is confirmed as well as
// the one that is about to be.
type ownRecord struct {
	Revisions map[string]Own `json:"revisions"` // by digest
}

// Own returns what is known of the confirmed revision.
func (s *Store) Own() Own {
	if s.state.Confirmed == nil {
		return Own{}
	}
	return s.own[s.state.Confirmed.Digest]
}

// Confirm saves a state together with the Own of its confirmed revision.
func (s *Store) Confirm(state State, own Own) error {
	slices.Sort(own.Files)
	next := map[string]Own{}
	if before := s.state.Confirmed; before != nil {
		next[before.Digest] = s.Own()
	}
	next[state.Confirmed.Digest] = own
	if known, ok := s.own[state.Confirmed.Digest]; !ok || !reflect.DeepEqual(known, own) {
		if err := s.saveOwn(next); err != nil {
			return err
		}
	}
	return s.Save(state)
}

func (s *Store) saveOwn(own map[string]Own) error {
	if err := durable.WriteJSON(filepath.Join(s.dir, ownFile), ownRecord{own}); err != nil {
		return fmt.Errorf("record which files are perch's own: %w", err)
	}
	s.own = own
	return nil
}

// readOwn reads the file. If it lacks the confirmed revision, because an older perch has confirmed that or the file is damaged, the entry is derived
// from the facts, and isNew is true.
func (s *Store) readOwn() (isNew bool, err error) {
	data, err := os.ReadFile(filepath.Join(s.dir, ownFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read which files are perch's own: %w", err)
	}
	var record ownRecord
	if err == nil && json.Unmarshal(data, &record) == nil {
		s.own = record.Revisions
	}
	confirmed := s.state.Confirmed
	if confirmed == nil {
		return false, nil
	}
	if _, known := s.own[confirmed.Digest]; known {
		return false, nil
	}
	s.own = map[string]Own{confirmed.Digest: s.deriveOwn(*confirmed)}
	return true, nil
}

// deriveOwn derives from the facts which files of a revision are perch's own: those named by a revision of Git that has run here. The revision itself
// does not count if its commit is also known with another digest, since it then includes adopted files. In doubt a file is not perch's own, so it is
// never removed by mistake.
func (s *Store) deriveOwn(confirmed Origin) Own {
	ran := []string{}
	mixed := false
	for _, revision := range s.state.Facts.Revisions {
		if revision.Reached {
			ran = append(ran, revision.Digest)
		}
		if revision.Digest != confirmed.Digest && slices.Contains(revision.Commits, confirmed.Commit) {
			mixed = true
		}
	}
	kept, _ := Kept(s.dir)
	for _, origin := range kept {
		mixed = mixed || origin.Commit == confirmed.Commit && origin.Digest != confirmed.Digest
	}
	if confirmed.Commit != "" && !mixed {
		ran = append(ran, confirmed.Digest)
	}
	named := map[string]bool{}
	for _, digest := range ran {
		if revision, err := s.Load(digest); err == nil && revision.Commit != "" {
			for _, manifest := range revision.Manifests {
				named[manifest.File] = true
			}
		}
	}
	own := Own{Files: []string{}}
	if revision, err := s.Load(confirmed.Digest); err == nil {
		for _, manifest := range revision.Manifests {
			if named[manifest.File] {
				own.Files = append(own.Files, manifest.File)
			}
		}
	}
	return own
}
