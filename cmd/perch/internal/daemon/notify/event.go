package notify

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Kind is what happened to the node, in one word. Receivers depend on it, so it never changes.
type Kind string

// The kinds of events.
const (
	Confirmed  Kind = "Confirmed"  // the node runs another revision than before; only sent to targets that ask for it
	RolledBack Kind = "RolledBack" // a revision did not get healthy, and was rolled back
	Degraded   Kind = "Degraded"   // the node is unhealthy, and its last good revision does not help
	Recovered  Kind = "Recovered"  // it is no longer degraded
	Refused    Kind = "Refused"    // this node does not use what Git names, and nothing was changed
	Stale      Kind = "Stale"      // there was no acceptable commit for too long, or the newest is too old
	Warning    Kind = "Warning"    // the node has a new lasting problem that does not stop it from following Git
)

// Kinds are all of them.
var Kinds = []Kind{Confirmed, RolledBack, Degraded, Recovered, Refused, Stale, Warning}

// The bounds of text written by others, in bytes.
const (
	mostMessage = 1500
	mostSubject = 200
	mostLines   = 20
)

// Event is something that happened to the node.
type Event struct {
	ID        string    `json:"id"` // the same if the event is sent twice
	Kind      Kind      `json:"event"`
	Time      time.Time `json:"time"`
	Reason    string    `json:"reason,omitempty"`    // of a refusal, or the kind of a warning, in a word
	Message   string    `json:"message,omitempty"`   // for a person: what `perch status` says
	Revision  *Revision `json:"revision,omitempty"`  // that it is about, where it is known
	Confirmed *Revision `json:"confirmed,omitempty"` // that the node runs, or is to run
}

// Revision is a node's set of manifests, and the commit that it came from.
type Revision struct {
	Digest  string `json:"digest,omitempty"`
	Commit  string `json:"commit,omitempty"` // empty for what was found on the node
	Subject string `json:"subject,omitempty"`
	Author  string `json:"author,omitempty"`
}

// newEvent bounds the texts and sets the ID.
func newEvent(node string, kind Kind, at time.Time, reason, message string, about, confirmed *Revision) Event {
	e := Event{Kind: kind, Time: at.UTC(), Reason: sanitize.Text(reason, mostSubject), Message: text(message), Revision: about.bounded(), Confirmed: confirmed.bounded()}
	named := []string{node, string(kind), e.Time.Format(time.RFC3339Nano), e.Reason}
	if e.Revision != nil {
		named = append(named, e.Revision.Digest, e.Revision.Commit)
	}
	if kind == Warning { // one sync can raise several warnings of one kind
		named = append(named, e.Message)
	}
	sum := sha256.Sum256([]byte(strings.Join(named, "\x00")))
	e.ID = hex.EncodeToString(sum[:16])
	return e
}

func (r *Revision) bounded() *Revision {
	if r == nil || *r == (Revision{}) {
		return nil
	}
	return &Revision{sanitize.Text(r.Digest, mostSubject), sanitize.Text(r.Commit, mostSubject), sanitize.Text(r.Subject, mostSubject), sanitize.Text(r.Author, mostSubject)}
}

// text keeps the lines of a message, and removes characters that hide or reorder others.
func text(message string) string {
	lines := strings.Split(message, "\n")
	if len(lines) > mostLines {
		const half = mostLines / 2
		lines = slices.Concat(lines[:half], []string{"…"}, lines[len(lines)-half:])
	}
	for i, line := range lines {
		lines[i] = sanitize.Message(line, mostMessage)
	}
	return sanitize.Middle(strings.TrimSpace(strings.Join(lines, "\n")), mostMessage)
}
