package signature

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// The values of Refusal.Reason.
const (
	Unsigned    = "unsigned"      // there is no signature
	UnknownKey  = "unknown-key"   // its key is in no trust file
	Expired     = "expired"       // the key or the signature was valid, and no longer is
	NotYetValid = "not-yet-valid" // the key or the signature begins later
	Revoked     = "revoked"       // the key's owner took it back
	Broken      = "broken"        // the signature does not fit the object, or one of them is malformed
	NotAllowed  = "not-allowed"   // the key is known, but not for this
	Unsupported = "unsupported"   // a kind of signature, key or hash that is not accepted here
	Keys        = "keys"          // a trust file cannot be read, so nobody is trusted
)

// Refusal is the error of a signature that does not count. It holds nothing secret, and nothing of the object but what was cleaned.
type Refusal struct {
	Reason string // one of the constants above; for callers and metrics
	Text   string // for people: what is wrong, and what to do next
}

func (r *Refusal) Error() string { return r.Text }

func refuse(reason, format string, args ...any) error {
	return &Refusal{reason, sanitize.Message(fmt.Sprintf(format, args...), 1000)}
}
