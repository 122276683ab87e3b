package state

import "strings"

// Refusal holds the machine-readable reason why this node refuses a commit. Alert rules and notification receivers depend
// on the reasons, so they never change.
type Refusal struct {
	// Reason is the reason of a gitsrc.Refusal, or one of the Reason constants.
	Reason string `json:"reason"`
	// Rule is the name of the first rule that objects. It is set only if Reason starts with ReasonGuard.
	Rule string `json:"rule,omitempty"`
	// Commit is empty if the commit is unknown.
	Commit string `json:"commit,omitempty"`
}

// These are the reasons in addition to those of gitsrc.Refusal.
const (
	ReasonLimit            = "limit"     // The commit exceeds a size limit of this node.
	ReasonCorrupt          = "corrupt"   // The server sent a corrupt repository.
	ReasonNoRef            = "no-ref"    // The branch or tag does not exist.
	ReasonContent          = "content"   // The commit cannot be rendered for this node, or its content is not allowed.
	ReasonBlockedElsewhere = "elsewhere" // The commit was rolled back on another node of the fleet.

	ReasonImage      = "image"      // An image cannot be pulled.
	ReasonSecret     = "secret"     // An encrypted file cannot be decrypted.
	ReasonRehearsal  = "rehearsal"  // A Pod of the revision failed its rehearsal on this node.
	ReasonRolledBack = "taken-back" // The revision was rolled back on this node.
	ReasonGuard      = "guard:"     // This prefix is followed by the alias of the rule that objects, or its name if it has none.
)

// IsNodeSpecific reports whether the refusal is caused by the current state of the node rather than by the commit itself.
func (r Refusal) IsNodeSpecific() bool {
	switch r.Reason {
	case ReasonImage, ReasonSecret, ReasonRehearsal, ReasonRolledBack:
		return true
	default:
		return strings.HasPrefix(r.Reason, ReasonGuard)
	}
}
