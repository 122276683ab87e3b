package state

import (
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// maxRecords is the length of the history.
const maxRecords = 50

// Record is what became of one change. It is saved with the state that the change led to, so none is lost and none is made up.
type Record struct {
	Origin
	Kind    ChangeKind        `json:"kind,omitempty"`
	From    string            `json:"from,omitempty"` // the digest that the node ran before
	Started time.Time         `json:"started"`
	Ended   time.Time         `json:"ended"`
	Outcome lifecycle.Outcome `json:"outcome"`          // Confirmed, RolledBack, Replaced, Healed or Adopted
	Reason  string            `json:"reason,omitempty"` // why it was rolled back
	Blamed  bool              `json:"blamed,omitempty"` // and is not tried again
	Away    *Away             `json:"away,omitempty"`   // nil: not known
	Trigger
}

// ran reports whether the node was confirmed to run the revision.
func (r Record) ran() bool { return r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.Adopted }

// isSameChange compares only the fields that every release of perch stores.
func (r Record) isSameChange(other Record) bool {
	sameRevisions := r.Digest == other.Digest && r.From == other.From
	sameTimes := r.Started.Equal(other.Started) && r.Ended.Equal(other.Ended)
	return sameRevisions && sameTimes && r.Outcome == other.Outcome
}

// Trigger is what began a change, if it was not simply the newest commit.
type Trigger struct {
	Kind    TriggerKind `json:"trigger,omitempty"` // Rollback or Retry
	By      string      `json:"by,omitempty"`      // who wanted it
	For     string      `json:"because,omitempty"` // and why
	Resumed int         `json:"resumed,omitempty"` // how many starts of the agent went on with it
}

// TriggerKind classifies a Trigger.
type TriggerKind string

// The kinds of a Trigger.
const (
	ByRollback TriggerKind = "Rollback" // an operator wanted to go back
	ByRetry    TriggerKind = "Retry"    // it had been rolled back before
)

// Text is empty for the newest commit.
func (t Trigger) Text() string {
	text := map[TriggerKind]string{ByRollback: "rollback", ByRetry: "tried again"}[t.Kind]
	if t.By != "" {
		text += " by " + t.By
	}
	if t.For != "" {
		text += ": " + t.For
	}
	if t.Resumed > 0 {
		text = strings.TrimPrefix(text+"; finished after a restart of the agent", "; ")
	}
	return text
}

// Away is for how long the API server did not say that it was ready.
type Away struct {
	Total   Seconds `json:"totalSeconds"`
	Longest Seconds `json:"longestSeconds"`
	Partly  bool    `json:"partly,omitempty"` // an agent stopped in between, and nobody looked until the next one started
}

// Seconds is a time as JSON has it: in seconds, to a tenth.
type Seconds float64

// InSeconds rounds to what is measured.
func InSeconds(d time.Duration) Seconds { return Seconds(d.Round(100 * time.Millisecond).Seconds()) }

// Duration is the time as Go has it.
func (s Seconds) Duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// Add updates the facts for a change that has ended, and appends its record to the history.
func (s *State) Add(record Record) {
	s.Facts.applyChange(record)
	s.Facts.trimRevisions(s.Confirmed, maxRevisionFacts)
	s.Records = newestRecords(append(s.Records, record), maxRecords)
}

func newestRecords(records []Record, limit int) []Record {
	return records[max(0, len(records)-limit):]
}
