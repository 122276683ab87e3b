package guard

import "github.com/perch-gitops/perch/nodeselect"

// RehearsalOverride returns the override that skips the rehearsal of the commit with the given content ID. It borrows the
// name of an existing guard, because released agents reject a fleet file with any other.
func RehearsalOverride(contentID string) nodeselect.Override {
	// Users copy the Of text into their fleet files. Do not change it.
	return nodeselect.Override{Guard: nodeselect.VersionSkew, Of: "rehearsal" + contentSeparator + contentID}
}

// RehearsalCheckOverride returns the override that skips one check of the control plane for the commit with the given
// content ID.
func RehearsalCheckOverride(check, contentID string) nodeselect.Override {
	// Users copy the Of text into their fleet files. Do not change it.
	return nodeselect.Override{Guard: nodeselect.VersionSkew, Of: "rehearsal check " + check + contentSeparator + contentID}
}

// DropKeysOverride lets an operator's rollback return to an encryption configuration that lacks a present key. Users copy the Of
// text into their commands. Do not change it.
var DropKeysOverride = nodeselect.Override{Guard: nodeselect.VersionSkew, Of: "encryption keys"}
