package notify

// Limits overrides the size limits of this package so that a short simulation can reach them. A zero field selects the
// default.
type Limits struct {
	// QueuedEvents is the maximum number of undelivered events per target.
	QueuedEvents int
	// Refusals is the maximum number of reported refusals that a Watcher tracks.
	Refusals int
}
