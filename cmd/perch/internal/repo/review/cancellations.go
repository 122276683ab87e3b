package review

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
)

// CheckCancellations warns about the Cancel-Barrier trailers between two revisions that cancel nothing, in any cluster. That is
// no refusal, because the message of a pushed commit cannot be corrected.
func CheckCancellations(ctx context.Context, before, after Revision) (warnings []Finding, err error) {
	h, hasCommits := openHistory(before, after)
	if !hasCommits {
		return nil, nil
	}
	base := before.commit
	graph, err := h.tip.Graph(ctx, base.Hash)
	if errors.Is(err, gitsrc.ErrShallowHistory) { // The review of each cluster warns about that.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, hash := range slices.Sorted(maps.Keys(graph.Commits)) {
		commit := graph.Commits[hash]
		var causes []string
		if commit.HasMalformedCancellation {
			causes = append(causes, "it is the subject of the commit, or its value is not a hash of at least seven digits")
		}
		for _, prefix := range commit.CancelTrailers {
			if cause := h.explainIdleCancellation(ctx, prefix); cause != "" {
				causes = append(causes, cause)
			}
		}
		if len(causes) == 0 || h.isInHistory(ctx, base, hash) {
			continue
		}
		for _, cause := range causes {
			warnings = append(warnings, newHistoryFinding(fmt.Sprintf("a Cancel-Barrier trailer of commit %.12s (%s) cancels nothing, because %s; "+
				`add a trailer with the hash of the commit that has "Barrier: true"`, hash, commit.Subject, cause)))
		}
	}
	return warnings, nil
}

// explainIdleCancellation returns the reason why a trailer cancels nothing, or an empty string.
func (h clusterHistory) explainIdleCancellation(ctx context.Context, prefix string) string {
	target, err := h.git.Commit(prefix)
	if err != nil || !h.isInHistory(ctx, h.tip, target.Hash) {
		return fmt.Sprintf("the history has no commit %.12s, which a rebase, a squash or a cherry-pick may have replaced", prefix)
	}
	if h.bringsBarrier(ctx, target) {
		return ""
	}
	if later, err := h.tip.Graph(ctx, target.Hash); err == nil {
		for _, barrier := range slices.Sorted(maps.Keys(later.Commits)) {
			if commit := later.Commits[barrier]; commit.BarrierLines > 0 && slices.Index(commit.Parents, target.Hash) == 0 {
				return fmt.Sprintf("%.12s is the step of the barrier %.12s", prefix, barrier)
			}
		}
	}
	return fmt.Sprintf("commit %.12s is no barrier", prefix)
}

// bringsBarrier reports whether a commit, or one that it merges, is a barrier or may cancel one. It gives the benefit of the
// doubt to a history that cannot be read.
func (h clusterHistory) bringsBarrier(ctx context.Context, target *gitsrc.Commit) bool {
	parent, err := h.git.Commit(target.Hash + "~1")
	if err != nil {
		return false
	}
	graph, err := target.Graph(ctx, parent.Hash)
	for hash, commit := range graph.Commits {
		if hash != graph.Root && (commit.BarrierLines > 0 || len(commit.Cancels) > 0) {
			return true
		}
	}
	return err != nil
}
