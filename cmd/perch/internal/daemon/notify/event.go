package notify

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

// Kind is the type of an event. The values are stable because receivers depend on them.
type Kind string

// These are the event kinds.
const (
	// Confirmed means that the node runs a new revision. It is sent only to targets that subscribe to it.
	Confirmed Kind = "Confirmed"
	// RolledBack means that a revision failed its health check and was rolled back.
	RolledBack Kind = "RolledBack"
	// Degraded means that the node has not recovered from a failed change or, with the reason "pod", that a Pod is
	// failing.
	Degraded Kind = "Degraded"
	// Recovered means that the node is no longer degraded or, with the reason "pod", that no Pod is failing any longer.
	Recovered Kind = "Recovered"
	// Refused means that the node refused the desired revision and made no changes.
	Refused Kind = "Refused"
	// Stale means that no acceptable commit was fetched in time, or that the latest commit is too old.
	Stale Kind = "Stale"
	// Warning means that the node has a new persistent problem that does not prevent syncing.
	Warning Kind = "Warning"
)

// Kinds lists all event kinds.
var Kinds = []Kind{Confirmed, RolledBack, Degraded, Recovered, Refused, Stale, Warning}

// These limits apply to untrusted text in events.
const (
	maxMessageBytes = 1500
	maxFieldBytes   = 200
	maxMessageLines = 20
)

// Event describes a change in the node's state.
type Event struct {
	// ID is stable across redeliveries of the same event.
	ID   string    `json:"id"`
	Kind Kind      `json:"event"`
	Time time.Time `json:"time"`
	// Reason is the machine-readable reason for a refusal, or the kind of a warning that has begun or ended.
	Reason string `json:"reason,omitempty"`
	// Message is the human-readable text that `perch status` also prints.
	Message string `json:"message,omitempty"`
	// Revision is the revision that the event refers to, if known.
	Revision *Revision `json:"revision,omitempty"`
	// Confirmed is the node's confirmed revision.
	Confirmed *Revision `json:"confirmed,omitempty"`
}

// Revision identifies a node's set of manifests and the commit that they were rendered from.
type Revision struct {
	Digest string `json:"digest,omitempty"`
	// Commit is empty for manifests that were adopted from the node.
	Commit  string `json:"commit,omitempty"`
	Subject string `json:"subject,omitempty"`
	Author  string `json:"author,omitempty"`
	// Causes names the commits that have changed the node's Pods, unless that was only Commit. Event.Confirmed has none.
	Causes state.Causes `json:"causes,omitzero"`
}

// newEvent returns an event with sanitized, truncated text and a deterministic ID.
func newEvent(node string, kind Kind, at time.Time, reason, message string, revision, confirmed *Revision) Event {
	e := Event{
		Kind:      kind,
		Time:      at.UTC(),
		Reason:    sanitize.Text(reason, maxFieldBytes),
		Message:   sanitizeMessage(message),
		Revision:  revision.sanitizedCopy(),
		Confirmed: confirmed.sanitizedCopy(),
	}
	idParts := []string{node, string(kind), e.Time.Format(time.RFC3339Nano), e.Reason}
	if e.Revision != nil {
		idParts = append(idParts, e.Revision.Digest, e.Revision.Commit)
	}
	if kind == Warning || (kind == Degraded && reason != "") { // One sync can raise several warnings of the same kind.
		idParts = append(idParts, e.Message)
	}
	sum := sha256.Sum256([]byte(strings.Join(idParts, "\x00")))
	e.ID = hex.EncodeToString(sum[:16])
	return e
}

func (r *Revision) sanitizedCopy() *Revision {
	if r == nil || r.Digest+r.Commit+r.Subject+r.Author == "" {
		return nil
	}
	return &Revision{
		Digest:  sanitize.Text(r.Digest, maxFieldBytes),
		Commit:  sanitize.Text(r.Commit, maxFieldBytes),
		Subject: sanitize.Text(r.Subject, maxFieldBytes),
		Author:  sanitize.Text(r.Author, maxFieldBytes),
		Causes:  r.Causes, // They are stored in sanitized form.
	}
}

// sanitizeMessage truncates a message and removes characters that hide or reorder text. It preserves line breaks.
func sanitizeMessage(message string) string {
	lines := strings.Split(message, "\n")
	if len(lines) > maxMessageLines {
		const half = maxMessageLines / 2
		lines = slices.Concat(lines[:half], []string{"…"}, lines[len(lines)-half:])
	}
	for i, line := range lines {
		lines[i] = sanitize.Message(line, maxMessageBytes)
	}
	return sanitize.TruncateMiddle(strings.TrimSpace(strings.Join(lines, "\n")), maxMessageBytes)
}
