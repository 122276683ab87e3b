package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/durable"
)

const acceptedFile = "accepted.json"

// mostFollowed bounds how many things that were followed once are remembered.
const mostFollowed = 32

// acceptedCommits is the file's content, the newest first. It has a record for each ref, so that following another branch for a while does not let old
// commits of the first one in again.
type acceptedCommits struct {
	Accepted []gitsrc.Accepted `json:"accepted"`
}

// ofVersions is the ref of the record that lists all accepted versions, in its Tag field; no branch can have this name. It is a record like the others
// because an older perch keeps those, but would drop a new field.
const ofVersions = "all versions"

// Accepted returns the last accepted commit of a ref, if any, and all accepted versions of any ref. They have a file of their own, so that moving a
// damaged state.json away does not let old commits in. It only reads files, since another goroutine polls Git during a rollback.
func (s *Store) Accepted(follows string) (gitsrc.Accepted, error) {
	all, err := s.readAccepted()
	if err != nil {
		return gitsrc.Accepted{}, err
	}
	last := gitsrc.Accepted{}
	if at := all.of(follows); at >= 0 {
		last = all.Accepted[at]
	} else if all.Accepted == nil { // the file was lost; this is the next best
		state, err := Read(s.dir)
		if err != nil {
			return last, err
		}
		if state.Confirmed != nil {
			last = gitsrc.Accepted{Commit: state.Confirmed.Commit, Follows: follows}
		}
	}
	last.Versions = all.versions()
	return last, nil
}

// of returns the index of a ref's record, or -1.
func (a acceptedCommits) of(follows string) int {
	return slices.IndexFunc(a.Accepted, func(a gitsrc.Accepted) bool { return a.Follows == follows })
}

// versions returns all accepted versions. An older perch has recorded only the last one of each range.
func (a acceptedCommits) versions() string {
	if at := a.of(ofVersions); at >= 0 {
		return a.Accepted[at].Tag
	}
	var all []string
	for _, accepted := range a.Accepted {
		if accepted.Tag != "" {
			all = append(all, accepted.Tag+"="+accepted.Commit)
		}
	}
	return strings.Join(all, " ")
}

func (s *Store) readAccepted() (all acceptedCommits, err error) {
	path := filepath.Join(s.dir, acceptedFile)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return all, nil
	case err != nil:
		return all, fmt.Errorf("read which commit was accepted last: %w", err)
	}
	if err := json.Unmarshal(data, &all); err != nil || len(all.Accepted) == 0 {
		return all, fmt.Errorf("read which commit was accepted last: %s is damaged; no commit is taken until it is repaired; "+
			"compare the repository with the confirmed commit in `perch status`, then remove the file: what descends from that one is taken then", path)
	}
	return all, nil
}

// SaveAccepted makes it durable, before anything is done about the commit.
func (s *Store) SaveAccepted(accepted gitsrc.Accepted) error {
	all, err := s.readAccepted()
	if err != nil {
		return err
	}
	newest := []gitsrc.Accepted{accepted}
	if newest[0].Versions = ""; accepted.Versions != "" {
		newest = append(newest, gitsrc.Accepted{Follows: ofVersions, Tag: accepted.Versions})
	}
	others := slices.DeleteFunc(all.Accepted, func(a gitsrc.Accepted) bool { return a.Follows == accepted.Follows || a.Follows == ofVersions })
	all.Accepted = append(newest, others[:min(len(others), mostFollowed-len(newest))]...)
	if err := durable.WriteJSON(filepath.Join(s.dir, acceptedFile), all); err != nil {
		return fmt.Errorf("record the accepted commit: %w", err)
	}
	return nil
}
