package state

import "slices"

// Past is what perch history prints: the changes of a node, and what it keeps.
type Past struct {
	Node      string       `json:"node"`
	Revisions []PastChange `json:"revisions"` // the newest first
	Kept      []PastChange `json:"kept"`      // what is on the disk besides, as rollback can use it
}

// PastChange is a change that has ended, or a revision that is kept.
type PastChange struct {
	Record
	Running bool `json:"running"` // the node is confirmed to run this revision
	Kept    bool `json:"kept"`    // rollback can bring it back
}

// ReadPast reads it from the disk, with an agent running or without.
func ReadPast(dir, node string) (Past, error) {
	h := Past{Node: node, Revisions: []PastChange{}, Kept: []PastChange{}}
	state, err := Read(dir)
	if err != nil {
		return h, err
	}
	kept, err := Kept(dir)
	if err != nil {
		return h, err
	}
	isKept := func(digest string) bool {
		return slices.ContainsFunc(kept, func(o Origin) bool { return o.Digest == digest })
	}
	running := ""
	if state.Confirmed != nil {
		running = state.Confirmed.Digest
	}
	told := map[string]bool{}
	for _, record := range slices.Backward(state.Records) {
		h.Revisions = append(h.Revisions, PastChange{record, record.Digest == running && !told[record.Digest], isKept(record.Digest)})
		told[record.Digest] = true
	}
	for _, origin := range kept {
		if !told[origin.Digest] {
			h.Kept = append(h.Kept, PastChange{Record{Origin: origin}, origin.Digest == running, true})
		}
	}
	return h, nil
}
