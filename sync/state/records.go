package state

import (
	"strings"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// maxRecords is the maximum length of the history.
const maxRecords = 50

// Record describes the result of one change. It is saved in the same write as the resulting state, so the two always agree.
type Record struct {
	Origin
	Kind ChangeKind `json:"kind,omitempty"`
	// From is the digest of the revision that the node ran before the change.
	From    string    `json:"from,omitempty"`
	Started time.Time `json:"started"`
	Ended   time.Time `json:"ended"`
	// Outcome is Confirmed, RolledBack, Replaced, Healed, Restarted or Adopted, or Refused after a failed rehearsal.
	Outcome lifecycle.Outcome `json:"outcome"`
	// Reason explains why the change was rolled back or refused.
	Reason string `json:"reason,omitempty"`
	// Blamed is true if the revision was blocked.
	Blamed bool `json:"blamed,omitempty"`
	// Downtime is the downtime of the API server, or nil if it is unknown.
	Downtime *Downtime `json:"away,omitempty"`
	// Overrides lists the overrides that the change has used, each under the name of its rule.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	// Untested lists the Pods that were changed although their rehearsal had no verdict.
	Untested []UntestedPod `json:"untested,omitempty"`
	// Causes names the commits that have changed the Pods, unless that was only Commit.
	Causes Causes `json:"causes,omitzero"`
	Trigger
}

// UntestedPod explains why a Pod was changed without the verdict of a rehearsal.
type UntestedPod struct {
	Pod    string `json:"pod"`
	Reason string `json:"reason"`
}

// isReached reports whether the change made its revision the confirmed revision.
func (r Record) isReached() bool {
	return r.Outcome == lifecycle.Confirmed || r.Outcome == lifecycle.Adopted
}

// isSameChange reports whether two records describe the same change. It compares only the fields that every release of
// perch stores.
func (r Record) isSameChange(other Record) bool {
	sameRevisions := r.Digest == other.Digest && r.From == other.From
	sameTimes := r.Started.Equal(other.Started) && r.Ended.Equal(other.Ended)
	return sameRevisions && sameTimes && r.Outcome == other.Outcome
}

// Trigger describes the cause of a change that was not simply started by a new commit.
type Trigger struct {
	Kind TriggerKind `json:"trigger,omitempty"`
	// Operator is the name of the user who requested the change.
	Operator string `json:"by,omitempty"`
	// OperatorReason is the reason that the operator gave.
	OperatorReason string `json:"because,omitempty"`
	// Restarts counts the agent restarts during the change.
	Restarts int `json:"resumed,omitempty"`
}

// TriggerKind classifies a Trigger.
type TriggerKind string

// These are the kinds of triggers.
const (
	TriggerRollback TriggerKind = "Rollback" // An operator requested a rollback.
	TriggerRetry    TriggerKind = "Retry"    // The revision had been rolled back before.

	TriggerRestart      TriggerKind = "Restart"      // An operator requested a restart.
	TriggerCertificates TriggerKind = "Certificates" // Pods had started before their certificates were renewed.

	TriggerDefragmentation TriggerKind = "Defragmentation" // Much of etcd's database was unused.
)

// Describe returns a description of the trigger for display. It is empty for the zero value.
func (t Trigger) Describe() string {
	text := map[TriggerKind]string{
		TriggerRollback:        "rollback",
		TriggerRetry:           "retry",
		TriggerRestart:         "restart",
		TriggerCertificates:    "renewed certificates",
		TriggerDefragmentation: "defragmentation of etcd",
	}[t.Kind]
	if t.Operator != "" {
		text += " by " + t.Operator
	}
	if t.OperatorReason != "" {
		text += ": " + t.OperatorReason
	}
	if t.Restarts > 0 {
		text = strings.TrimPrefix(text+"; finished after a restart of the agent", "; ")
	}
	return text
}

// Downtime records how long the API server was not ready.
type Downtime struct {
	Total   Seconds `json:"totalSeconds"`
	Longest Seconds `json:"longestSeconds"`
	// Partial is true if the measurement has gaps, for example while the agent was restarting.
	Partial bool `json:"partly,omitempty"`
}

// Seconds is a duration that is serialized as a number of seconds, with a precision of 100 ms.
type Seconds float64

// RoundToSeconds converts a duration to Seconds, rounded to 100 ms.
func RoundToSeconds(d time.Duration) Seconds {
	return Seconds(d.Round(100 * time.Millisecond).Seconds())
}

// Duration converts s to a time.Duration.
func (s Seconds) Duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// AddRecord updates the facts for a change that has ended, and appends its record to the history.
func (s *State) AddRecord(record Record) {
	s.Facts.applyChange(record)
	s.Facts.trimRevisions(s.Confirmed, maxRevisionFacts)
	s.Records = keepLast(append(s.Records, record), maxRecords)
}
