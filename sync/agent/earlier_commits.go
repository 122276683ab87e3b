package agent

import (
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

// These limits keep the history small, because it is part of the state file.
const (
	maxEarlierCommits      = 5
	maxEarlierSubjectBytes = 100
)

// listEarlierCommits returns the commits between the running one and the target. It omits merges, and the commits of other
// clusters.
func listEarlierCommits(graph gitsrc.Graph, running, target string) state.EarlierCommits {
	if _, isKnown := graph.Commits[running]; !isKnown {
		return state.EarlierCommits{}
	}
	isSeen := map[string]bool{}
	listUnseenHistory(graph, running, isSeen)
	var earlier state.EarlierCommits
	for _, hash := range listUnseenHistory(graph, target, isSeen) {
		commit := graph.Commits[hash]
		isMerge := len(commit.Parents) > 1
		if hash == target || isMerge || commit.IsUnrelated {
			continue
		}
		if len(earlier.Commits) == maxEarlierCommits {
			earlier.IsTruncated = true
			break
		}
		earlier.Base = running
		earlier.Commits = append(earlier.Commits, state.CommitSummary{Commit: hash, Subject: sanitize.Text(commit.Subject, maxEarlierSubjectBytes)})
	}
	return earlier
}

// listUnseenHistory returns a commit and its ancestors in a graph, nearest first, and marks them as seen.
func listUnseenHistory(graph gitsrc.Graph, head string, isSeen map[string]bool) (history []string) {
	for pending := []string{head}; len(pending) > 0; pending = pending[1:] {
		hash := pending[0]
		if commit, isKnown := graph.Commits[hash]; isKnown && !isSeen[hash] {
			isSeen[hash] = true
			history = append(history, hash)
			pending = append(pending, commit.Parents...)
		}
	}
	return history
}
