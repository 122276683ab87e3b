package state

import (
	"slices"
	"strings"
	"time"
)

// DelayCheck names a check whose failure is remembered. Its values are stored.
type DelayCheck string

// These are the checks that record a delay.
const (
	DelayAdmissionBackend DelayCheck = "admissionBackend" // An admission backend has refused the new API server.
	DelayAuthorizer       DelayCheck = "authorizer"       // The new API server has failed an ordinary user's request.
	DelayRehearsal        DelayCheck = "rehearsal"        // A rehearsal has lacked time, memory, room or the lock.
	DelayStartTest        DelayCheck = "startTest"        // The node has not started a container of an installed Pod.
	DelayFleet            DelayCheck = "fleet"            // Other nodes have refused the commit.
)

// Delay records the failure of an expensive check, so that the syncs before RetryAt wait without repeating it.
type Delay struct {
	Check DelayCheck `json:"check"`
	// Digest is the last revision that the failure has delayed. It is empty if only a restart has waited.
	Digest string `json:"digest,omitempty"`
	// Pod is the namespace/name of the Pod whose manifest may be the cause, or empty.
	Pod     string    `json:"pod,omitempty"`
	Reason  string    `json:"reason"`
	Time    time.Time `json:"time"`
	RetryAt time.Time `json:"retryAt"`

	// Commit and Refusal are set only for DelayFleet. That delay merely saves requests, so it ends with the process and
	// never causes a write.
	Commit  string `json:"-"`
	Refusal error  `json:"-"`
}

// NewDelay returns a delay that begins now.
func NewDelay(check DelayCheck, reason string, duration time.Duration) *Delay {
	now := time.Now().UTC()
	return &Delay{Check: check, Reason: reason, Time: now, RetryAt: now.Add(duration)}
}

// IsPending reports whether there is a delay, and its check is not due yet.
func (d *Delay) IsPending() bool { return d != nil && d.IsNewerThan(d.RetryAt.Sub(d.Time)) }

// IsNewerThan reports whether there is a delay, and it began within the given time. A clock that has been set back does
// not prolong that.
func (d *Delay) IsNewerThan(age time.Duration) bool {
	return d != nil && time.Since(d.Time).Abs() < age
}

// Delays holds at most one delay for each check. A list is replaced and never modified.
type Delays []Delay

// Find returns a copy of the delay of a check, or nil.
func (l Delays) Find(check DelayCheck) *Delay {
	for _, delay := range l {
		if delay.Check == check {
			return &delay
		}
	}
	return nil
}

// Replace returns a list in which a check has the given delay, or none if that is nil.
func (l Delays) Replace(check DelayCheck, delay *Delay) (replaced Delays) {
	for _, other := range l {
		if other.Check != check {
			replaced = append(replaced, other)
		}
	}
	if delay != nil {
		replaced = append(replaced, *delay)
	}
	slices.SortFunc(replaced, func(a, b Delay) int { return strings.Compare(string(a.Check), string(b.Check)) })
	return replaced
}

func (l Delays) selectStored() Delays { return l.Replace(DelayFleet, nil) }

// SaveDelay replaces or, if the delay is nil, ends the delay of a check. It writes the state only if the stored delays change.
func (s *Store) SaveDelay(check DelayCheck, delay *Delay) error {
	next := s.State()
	next.Delays = next.Delays.Replace(check, delay)
	return s.saveDelays(next)
}

// ClearDelays makes the next sync repeat every check that has recorded a delay. A failed start test only becomes due. It
// stays as evidence, without which a Pod that is unready for a moment would be replaced untested.
func (s *Store) ClearDelays() error {
	next := s.State()
	followsRehearsal := func(delay Delay) bool { return delay.Check != DelayStartTest && delay.Check != DelayFleet }
	if slices.ContainsFunc(next.Delays, followsRehearsal) {
		next.Rehearsal = nil // Without its delay, the revision would count as rehearsed.
	}
	startTest := next.Delays.Find(DelayStartTest)
	if startTest != nil {
		startTest.RetryAt = startTest.Time
	}
	next.Delays = Delays{}.Replace(DelayStartTest, startTest)
	return s.saveDelays(next)
}

func (s *Store) saveDelays(next State) error {
	if slices.Equal(s.state.Delays.selectStored(), next.Delays.selectStored()) {
		s.state.Delays = next.Delays
		return nil
	}
	return s.Save(next)
}
