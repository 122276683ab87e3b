//go:build e2e

package singlenode

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// What perch keeps in its state folder, as far as the drills of steering look at it. It is read without perch.

type diskOrigin struct{ Digest, Commit, Subject string }

type diskState struct {
	Confirmed          *diskOrigin
	InFlight           *diskFlight
	Rejected, Deferred []diskOrigin
	Attempt            int
	Records            []diskRecord
}

type diskFlight struct {
	To    diskOrigin
	Stuck string
	Back  *struct{ Degraded string }
}

type diskRecord struct {
	diskOrigin
	Started         time.Time
	Outcome, Reason string
	Blamed          bool
}

type diskHolds struct {
	Node *struct{ Reason, Revision string }
	Pods map[string]any
}

type diskSync struct {
	Outcome, Error string
	Wanted         *diskOrigin
	Waits          *struct {
		For   string
		Until time.Time
	}
}

func (s diskState) turningBack() bool { return s.InFlight != nil && s.InFlight.Back != nil }

func (s diskState) degraded() bool { return s.turningBack() && s.InFlight.Back.Degraded != "" }

func (s diskState) blocked(digest string) bool { return among(s.Rejected, digest) }

func (s diskState) backsOff(digest string) bool { return among(s.Deferred, digest) }

func (s diskState) last() diskRecord { return s.Records[len(s.Records)-1] }

func among(all []diskOrigin, digest string) bool {
	for _, origin := range all {
		if origin.Digest == digest {
			return true
		}
	}
	return false
}

func (s *steered) disk() (state diskState) { s.Helper(); s.load("state.json", &state); return state }

func (s *steered) holds() (holds diskHolds) { s.Helper(); s.load("holds.json", &holds); return holds }

func (s *steered) lastSync() (last diskSync) {
	s.Helper()
	s.load("last-sync.json", &last)
	return last
}

func (s *steered) load(file string, into any) {
	s.Helper()
	data, err := os.ReadFile(filepath.Join(s.state, file))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		s.Fatalf("%s: %v", file, err)
	}
}

// summary is the state in a few words.
func (s *steered) summary() string {
	s.Helper()
	state, holds := s.disk(), s.holds()
	text := "nothing confirmed"
	if state.Confirmed != nil {
		text = "runs " + state.Confirmed.Subject
	}
	if state.InFlight != nil {
		text += ", in progress " + state.InFlight.To.Subject
	}
	for _, origin := range state.Rejected {
		text += ", blocked " + origin.Subject
	}
	for _, origin := range state.Deferred {
		text += ", backing off from " + origin.Subject
	}
	if holds.Node != nil {
		text += ", held"
	}
	for pod := range holds.Pods {
		text += ", held " + pod
	}
	return text
}
