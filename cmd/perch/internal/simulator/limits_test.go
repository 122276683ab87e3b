package simulator

import (
	"math/rand/v2"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
)

// This file shrinks the agent's bounded collections, which no short sequence of events would fill otherwise.

// boundedCollections lists each bound with its small values, and with the invariants that cannot hold once entries
// are dropped. All other invariants must hold whatever the bound is.
var boundedCollections = []struct {
	limit    func(*assembly.Limits) *int
	min, max int
	waives   []string
}{
	// No decision depends on the history, but the simulator's own observers read it.
	{func(l *assembly.Limits) *int { return &l.State.Records }, 2, 4, []string{"remembered", "told", "durable", "blocked", "spreads", "order", "blamed", "returns"}},
	{func(l *assembly.Limits) *int { return &l.State.Rejections }, 1, 2, []string{"remembered", "blocked", "again"}},
	{func(l *assembly.Limits) *int { return &l.State.Revisions }, 1, 2, nil},
	// The facts must cover the revisions on disk and in the history; see drawLimits.
	{func(l *assembly.Limits) *int { return &l.State.RevisionFacts }, 4, 5, nil},
	{func(l *assembly.Limits) *int { return &l.State.CommitsPerRevision }, 1, 2, []string{"kept"}},
	{func(l *assembly.Limits) *int { return &l.State.FoundFiles }, 1, 2, nil},
	{func(l *assembly.Limits) *int { return &l.Fleet.QueuedEvents }, 1, 2, nil},
	{func(l *assembly.Limits) *int { return &l.Fleet.Rollbacks }, 1, 2, nil},
	{func(l *assembly.Limits) *int { return &l.Fleet.SlotBlocks }, 1, 2, nil},
	{func(l *assembly.Limits) *int { return &l.Notifications.QueuedEvents }, 1, 3, []string{"told", "once"}},
	{func(l *assembly.Limits) *int { return &l.Notifications.Refusals }, 1, 2, nil},
}

// drawLimits shrinks each collection with a probability of one half.
func drawLimits(r *rand.Rand) assembly.Limits {
	var limits assembly.Limits
	for _, collection := range boundedCollections {
		if r.IntN(2) == 0 {
			*collection.limit(&limits) = collection.min + r.IntN(collection.max-collection.min+1)
		}
	}
	if limits.State.RevisionFacts > 0 {
		limits.State.Revisions = 1
	}
	return limits
}

// isWaived reports whether a shrunken collection excuses the violation of an invariant.
func isWaived(limits assembly.Limits, invariant string) bool {
	for _, collection := range boundedCollections {
		if *collection.limit(&limits) > 0 && slices.Contains(collection.waives, invariant) {
			return true
		}
	}
	return false
}
