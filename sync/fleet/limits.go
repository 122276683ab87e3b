package fleet

// Limits lowers the bounds of this package's collections, so that a short simulation reaches them. A zero field keeps
// the default.
type Limits struct {
	// QueuedEvents bounds the Events that wait for the API server.
	QueuedEvents int
	// Rollbacks bounds the rolled-back commits that a node publishes.
	Rollbacks int
	// SlotBlocks bounds the blocked commits that a rollout slot records.
	SlotBlocks int
}
