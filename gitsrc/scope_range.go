package gitsrc

import "context"

// IsUnaffected reports whether a reader that follows base has no reason to move forward to head: both commits have the same
// files in the scope, and no commit between them is a barrier or cancels one of the scope. A barrier counts even if it changes
// only other files. The result is false if base is not in the history of head.
func (s *Scope) IsUnaffected(ctx context.Context, base, head *Commit) (isUnaffected bool, err error) {
	defer recoverPanic(&err)
	if isAncestor, err := head.Contains(ctx, base.Hash); !isAncestor || err != nil {
		return false, err
	}
	if isSame, err := s.hasSameInputs(ctx, head, base.Hash, head.Hash); !isSame || err != nil {
		return false, err
	}
	graph, err := head.Graph(ctx, base.Hash)
	if err != nil {
		return false, err
	}
	search := barrierSearch{scope: s, head: head, isVisited: map[string]bool{}}
	for hash, commit := range graph.Commits {
		clear(search.isVisited)
		cancelsBarrier, err := search.cancelsBarrier(ctx, hash, commit)
		if err != nil {
			return false, err
		}
		if commit.BarrierLines == 0 && !cancelsBarrier {
			continue
		}
		// The graph includes base and, if base is on a merged branch, some of its ancestors.
		if isOld, err := base.Contains(ctx, hash); !isOld || err != nil {
			return false, err
		}
	}
	return true, nil
}
