package signature

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// These are the values of VerificationError.Reason.
const (
	// ReasonUnsigned means that the object has no signature.
	ReasonUnsigned = "unsigned"
	// ReasonUnknownKey means that the signing key is not in any trust file.
	ReasonUnknownKey = "unknown-key"
	// ReasonExpired means that the key or the signature has expired.
	ReasonExpired = "expired"
	// ReasonNotYetValid means that the key or the signature is not valid yet.
	ReasonNotYetValid = "not-yet-valid"
	// ReasonRevoked means that the key has been revoked.
	ReasonRevoked = "revoked"
	// ReasonInvalid means that the signature does not match the object, or that either is malformed.
	ReasonInvalid = "broken"
	// ReasonNotAllowed means that the key is known but not authorized for this use.
	ReasonNotAllowed = "not-allowed"
	// ReasonUnsupported means that the type of the signature, key or hash is not accepted.
	ReasonUnsupported = "unsupported"
	// ReasonTrustUnavailable means that a trust file cannot be read, so no signer is trusted.
	ReasonTrustUnavailable = "keys"
)

// VerificationError indicates that a signature was rejected. It contains no secrets, and any text from the object is
// sanitized.
type VerificationError struct {
	// Reason is one of the Reason constants. It is meant for callers and metrics.
	Reason string
	// Text describes the problem and how to fix it.
	Text string
}

func (e *VerificationError) Error() string { return e.Text }

func newVerificationError(reason, format string, args ...any) error {
	return &VerificationError{reason, sanitize.Message(fmt.Sprintf(format, args...), 1000)}
}
