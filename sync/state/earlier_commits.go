package state

import "slices"

// EarlierCommits describes the commits that a change applies together with its target. Any of them may be the one that
// changed a Pod. It is for display only, and is never modified.
type EarlierCommits struct {
	// Base is the commit that the node ran before.
	Base string `json:"base"`
	// Commits lists the newest of them, newest first.
	Commits []CommitSummary `json:"commits"`
	// IsTruncated is true if there are more.
	IsTruncated bool `json:"truncated,omitempty"`
}

// CommitSummary identifies a commit for a reader.
type CommitSummary struct {
	Commit  string `json:"commit"`
	Subject string `json:"subject"`
}

// Since returns the commits that are new for a node with a confirmed revision, which may be nil. The node may have
// confirmed some of them since they were listed.
func (e EarlierCommits) Since(confirmed *Origin) EarlierCommits {
	if confirmed == nil {
		return EarlierCommits{}
	}
	if confirmed.Commit == e.Base {
		return e
	}
	if i := slices.IndexFunc(e.Commits, func(c CommitSummary) bool { return c.Commit == confirmed.Commit }); i > 0 {
		return EarlierCommits{Base: confirmed.Commit, Commits: e.Commits[:i]}
	}
	return EarlierCommits{}
}
