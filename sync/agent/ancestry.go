package agent

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/gitsrc"
)

// ancestryCache holds the results of Poller.contains for one descendant.
type ancestryCache struct {
	descendant string
	results    map[string]bool
}

// contains reports whether a commit is known to be another one, or its descendant.
func (p *Poller) contains(ctx context.Context, descendant, ancestor string) bool {
	if descendant == ancestor || descendant == "" {
		return descendant == ancestor
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.ancestry.descendant != descendant {
		p.ancestry = ancestryCache{descendant: descendant, results: map[string]bool{}}
	}
	if result, isKnown := p.ancestry.results[ancestor]; isKnown || p.head == nil {
		return result
	}
	graph, err := p.head.Graph(ctx, ancestor)
	if err != nil && !errors.Is(err, gitsrc.ErrShallowHistory) {
		p.Log.WithError(err).Debug("failed to read the history")
		return false
	}
	reached := map[string]bool{}
	for queue := []string{descendant}; len(queue) > 0; queue = queue[1:] {
		if commit := queue[0]; !reached[commit] {
			reached[commit] = true
			queue = append(queue, graph.Commits[commit].Parents...)
		}
	}
	p.ancestry.results[ancestor] = reached[ancestor]
	return reached[ancestor]
}
