package state

import (
	"slices"
	"time"
)

// History is the output of `perch history`. It lists the past changes and the stored revisions of a node.
type History struct {
	Node string `json:"node"`
	// ObservedAt is set if the history was read from another machine. It is the time at which the agent wrote it.
	ObservedAt time.Time `json:"observedAt,omitzero"`
	// Revisions lists the past changes, newest first.
	Revisions []HistoryEntry `json:"revisions"`
	// Stored lists the other revisions on disk, which are also available for a rollback.
	Stored []HistoryEntry `json:"kept"`
}

// HistoryEntry describes a change that has ended, or a stored revision.
type HistoryEntry struct {
	Record
	// Running is true for the newest entry of the confirmed revision.
	Running bool `json:"running"`
	// Stored is true if the revision is still on disk and available for a rollback.
	Stored bool `json:"kept"`
}

// ReadHistory reads the history from disk. It works whether or not an agent is running.
func ReadHistory(dir, node string) (History, error) {
	history := History{Node: node, Revisions: []HistoryEntry{}, Stored: []HistoryEntry{}}
	state, err := Read(dir)
	if err != nil {
		return history, err
	}
	stored, err := ListRevisions(dir)
	if err != nil {
		return history, err
	}
	isStored := func(digest string) bool {
		return slices.ContainsFunc(stored, func(o Origin) bool { return o.Digest == digest })
	}
	running := ""
	if state.Confirmed != nil {
		running = state.Confirmed.Digest
	}
	seen := map[string]bool{}
	for _, record := range slices.Backward(state.Records) {
		isRunning := record.Digest == running && !seen[record.Digest]
		history.Revisions = append(history.Revisions, HistoryEntry{Record: record, Running: isRunning, Stored: isStored(record.Digest)})
		seen[record.Digest] = true
	}
	for _, origin := range stored {
		if !seen[origin.Digest] {
			history.Stored = append(history.Stored, HistoryEntry{Record: Record{Origin: origin}, Running: origin.Digest == running, Stored: true})
		}
	}
	return history, nil
}
