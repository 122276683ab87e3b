package rule

import (
	"slices"
	"time"
)

// When to ask again for a slot. The next node asks several times during a change, so that little time is lost. Nodes further back ask about once a
// change. So the load on the API server grows neither with the square of the nodes nor with the length of a change.
const (
	whileNext    = time.Second
	longestNext  = 5 * time.Second
	longestWait  = 30 * time.Second
	usualChange  = 4 * time.Second // if nothing is known
	partOfChange = 8
	longestGuess = time.Minute
)

// pace is the wait of a node with so many others ahead of it.
func (l *line) pace(ahead int) time.Duration {
	half, rounds := l.halfAChange(), ahead/l.most
	if rounds == 0 {
		return min(max(half/partOfChange, whileNext), longestNext)
	}
	return min(max(half*time.Duration(rounds), whileNext), longestWait)
}

// halfAChange is the median time for which slots have been held: about half of a change. A wrong clock on another node only makes a request early or
// late.
func (l *line) halfAChange() time.Duration {
	var had []time.Duration
	for _, slot := range l.Slots {
		if slot.Holder != "" {
			had = append(had, l.fleet.Now.Sub(slot.Since))
		}
	}
	if len(had) == 0 {
		return usualChange / 2
	}
	slices.Sort(had)
	return min(max(had[len(had)/2], whileNext), longestGuess)
}
