package state

import "strings"

// Refusal says in a word why a commit is not run on this node. Alert rules and receivers of notifications rest on these words, so they never change.
type Refusal struct {
	Reason string `json:"reason"`           // that of a gitsrc.Refusal, one of those below, or guard:NAME
	Commit string `json:"commit,omitempty"` // empty: it is not known
}

// The reasons that are not those of a gitsrc.Refusal.
const (
	ReasonLimit     = "limit"     // it is larger than this node allows
	ReasonCorrupt   = "corrupt"   // what the server sends is no sound repository
	ReasonNoRef     = "no-ref"    // the branch or tag is not there
	ReasonContent   = "content"   // it cannot be rendered for this node, or must not be
	ReasonElsewhere = "elsewhere" // it was rolled back on another node of the fleet

	ReasonImage      = "image"      // an image cannot be had
	ReasonSecret     = "secret"     // an encrypted file cannot be opened
	ReasonRolledBack = "taken-back" // it was rolled back on this node before
	ReasonGuard      = "guard:"     // and the name of the guard that objects
)

// OfNode reports whether the cause is the node's present state, rather than the commit itself.
func (r Refusal) OfNode() bool {
	return r.Reason == ReasonImage || r.Reason == ReasonSecret || r.Reason == ReasonRolledBack || strings.HasPrefix(r.Reason, ReasonGuard)
}
