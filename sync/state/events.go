package state

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// maxEvents limits Facts.Events. Their readers look after every step of a change, so they miss only the few changes around
// a crash.
const maxEvents = 16

// Event is the end of a change. Notifications and metrics remember the last Tick that they have seen, and report the events
// after it.
type Event struct {
	Tick     Tick              `json:"tick"`
	Revision Origin            `json:"revision"`
	Kind     ChangeKind        `json:"kind,omitempty"`
	Outcome  lifecycle.Outcome `json:"outcome"`
	Started  time.Time         `json:"started,omitzero"`
	Ended    time.Time         `json:"ended,omitzero"`
	Downtime *Downtime         `json:"downtime,omitempty"`
}

// EventsAfter returns the events after a tick, oldest first.
func (f Facts) EventsAfter(tick Tick) []Event {
	return slices.DeleteFunc(slices.Clone(f.Events), func(event Event) bool { return event.Tick <= tick })
}

// LastChangeEnd returns when the last change ended, not counting a failed rehearsal. It is zero if there was none.
func (f Facts) LastChangeEnd() time.Time {
	var last Change
	for _, revision := range f.Revisions { // These are also known if an older release has dropped the events.
		if change := revision.LastChange; change.Tick > last.Tick && change.Outcome != lifecycle.Refused {
			last = change
		}
	}
	for _, event := range f.EventsAfter(last.Tick) {
		if event.Outcome != lifecycle.Refused {
			last.Ended = event.Ended
		}
	}
	return last.Ended
}

func (f *Facts) addEvent(tick Tick, record Record) {
	event := Event{Tick: tick, Revision: record.Origin, Kind: record.Kind, Outcome: record.Outcome, Started: record.Started, Ended: record.Ended, Downtime: record.Downtime}
	f.Events = slices.Concat(f.Events[max(0, len(f.Events)+1-maxEvents):], []Event{event})
}
