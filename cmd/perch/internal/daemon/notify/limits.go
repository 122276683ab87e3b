package notify

// Limits lowers the bounds of this package's collections, so that a short simulation reaches them. A zero field keeps
// the default.
type Limits struct {
	// QueuedEvents bounds the undelivered events of one target.
	QueuedEvents int
	// Refusals bounds the refusals that a Watcher remembers having reported.
	Refusals int
}
