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

// maxAcceptedRefs limits the number of refs whose last accepted commit is stored.
const maxAcceptedRefs = 32

// acceptedCommits is the content of accepted.json, newest record first. It has one record per ref, so that temporarily
// following another branch does not make old commits of the first branch acceptable again.
type acceptedCommits struct {
	Accepted []gitsrc.Accepted `json:"accepted"`
	// PlainHTTP lists the unauthenticated URLs that the node follows. It is nil, rather than empty, if a release up to
	// 0.11.0 has written the file.
	PlainHTTP []string `json:"plainHTTP"`
}

// allVersionsRef is the ref of the record whose Tag field lists all accepted versions. It is not a valid branch name.
// The list is stored as a record because older releases preserve records but would drop a new field.
const allVersionsRef = "all versions"

// LoadAccepted returns the last accepted commit of a ref, if any, and all accepted versions of any ref. They are stored
// in a separate file, so that removing a corrupt state.json does not make old commits acceptable. LoadAccepted only
// reads files, because another goroutine polls Git during a rollback.
func (s *Store) LoadAccepted(ref string) (gitsrc.Accepted, error) {
	all, err := readAccepted(s.dir)
	if err != nil {
		return gitsrc.Accepted{}, err
	}
	last := gitsrc.Accepted{}
	if i := all.indexOf(ref); i >= 0 {
		last = all.Accepted[i]
	} else if all.Accepted == nil { // The file is missing, so the confirmed commit is the best substitute.
		state, err := Read(s.dir)
		if err != nil {
			return last, err
		}
		if state.Confirmed != nil {
			last = gitsrc.Accepted{Commit: state.Confirmed.Commit, Follows: ref}
		}
	}
	last.Versions = all.versions()
	return last, nil
}

// indexOf returns the index of a ref's record, or -1.
func (a acceptedCommits) indexOf(ref string) int {
	return slices.IndexFunc(a.Accepted, func(a gitsrc.Accepted) bool { return a.Follows == ref })
}

// versions returns all accepted versions. Older releases recorded only the last version of each range.
func (a acceptedCommits) versions() string {
	if i := a.indexOf(allVersionsRef); i >= 0 {
		return a.Accepted[i].Tag
	}
	var all []string
	for _, accepted := range a.Accepted {
		if accepted.Tag != "" {
			all = append(all, accepted.Tag+"="+accepted.Commit)
		}
	}
	return strings.Join(all, " ")
}

func readAccepted(dir string) (all acceptedCommits, err error) {
	path := filepath.Join(dir, acceptedFile)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return all, nil
	case err != nil:
		return all, fmt.Errorf("read the last accepted commit: %w", err)
	}
	if err := json.Unmarshal(data, &all); err != nil || len(all.Accepted) == 0 {
		return all, fmt.Errorf("read the last accepted commit: %s is corrupt; no commit is accepted until it is repaired; "+
			"compare the repository with the confirmed commit in `perch status`, then remove the file to accept descendants of that commit", path)
	}
	return all, nil
}

// SaveAccepted durably records an accepted commit, and the unauthenticated URLs that the node now follows. It must be
// called before the commit is acted on.
func (s *Store) SaveAccepted(accepted gitsrc.Accepted, plainHTTP ...string) error {
	all, err := readAccepted(s.dir)
	if err != nil {
		return err
	}
	newest := []gitsrc.Accepted{accepted}
	newest[0].Versions = ""
	if accepted.Versions != "" {
		newest = append(newest, gitsrc.Accepted{Follows: allVersionsRef, Tag: accepted.Versions})
	}
	others := slices.DeleteFunc(all.Accepted, func(a gitsrc.Accepted) bool { return a.Follows == accepted.Follows || a.Follows == allVersionsRef })
	all.Accepted = append(newest, others[:min(len(others), maxAcceptedRefs-len(newest))]...)
	all.PlainHTTP = append([]string{}, plainHTTP...)
	if err := durable.WriteJSON(filepath.Join(s.dir, acceptedFile), all); err != nil {
		return fmt.Errorf("record the accepted commit: %w", err)
	}
	return nil
}
