package state

import "time"

// Rehearsal records a rehearsal in which no Pod failed. A failure is recorded as a Rejection.
type Rehearsal struct {
	Digest string    `json:"digest"`
	Time   time.Time `json:"time"`
	// Inconclusive lists the Pods that neither passed nor failed.
	Inconclusive []InconclusivePod `json:"inconclusive,omitempty"`
}

// InconclusivePod explains why a rehearsal gave no verdict on a Pod.
type InconclusivePod struct {
	Pod    string `json:"pod"`
	Reason string `json:"reason"`
	// Output is the program's own output; see Rejection.Output.
	Output string `json:"output,omitempty"`
}
