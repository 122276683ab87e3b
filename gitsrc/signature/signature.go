// Package signature verifies that a Git commit or tag was signed by a trusted key.
//
// A Verifier parses raw Git objects in the same way as Git, but rejects malformed objects that Git tolerates. It trusts
// only the keys in files on the node and uses no keyserver, agent or web of trust. It accepts a subset of the
// signatures that git verify-commit and git verify-tag accept with the same keys, and is deliberately stricter in these
// ways:
//
//   - A key must be valid now, not only at the time recorded in the object, because the holder of an expired key could
//     backdate the object. Git checks OpenPGP keys against the current time and SSH keys only against the committer
//     time; here an SSH key must be valid at both.
//   - A revocation in any trust file is honored, regardless of its signer and reason.
//   - There must be exactly one signature, in a single packet, over the binary content (OpenPGP type 0x00), with no
//     trailing data.
//   - The hash must be SHA-256, SHA-384 or SHA-512. The key must be RSA with at least 2048 bits, ECDSA, EdDSA, or a
//     FIDO key with user presence. SHA-1 and DSA are rejected.
//   - Every trust file must parse completely and must not be writable by other users. Otherwise no signer is trusted.
package signature

import (
	"bytes"
	"fmt"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Signer identifies the owner of the trusted key that made a signature.
type Signer struct {
	// Kind is "openpgp" or "ssh".
	Kind string
	// Name is the sanitized principal or user ID.
	Name string
	// Key is the key fingerprint: "SHA256:…" for an SSH key or the key in a certificate, and 40 hexadecimal digits for
	// an OpenPGP primary key.
	Key string
}

func (s Signer) String() string { return fmt.Sprintf("%s (%s %s)", s.Name, s.Kind, s.Key) }

// Verifier verifies signatures against the configured trust files. It is safe for concurrent use.
type Verifier struct {
	config Config
	mu     sync.Mutex
	// files caches the parsed trust files by path.
	files map[string]*trustFile
}

// New returns a Verifier for c, which should be valid. The Verifier reads the trust files on every use, so removing a
// key takes effect immediately.
func New(c Config) *Verifier { return &Verifier{config: c, files: map[string]*trustFile{}} }

// CheckTrustFiles returns an error if no signer can be trusted, for example because a trust file is missing.
func (v *Verifier) CheckTrustFiles() error {
	_, err := v.loadTrustStore()
	return err
}

// VerifyCommit verifies a commit and returns its signer. The raw content must not include the object header. Errors are
// of type *VerificationError.
func (v *Verifier) VerifyCommit(raw []byte) (Signer, error) { return v.verify(splitCommit, raw) }

// VerifyTag verifies an annotated tag of a commit and returns its signer. The raw content must not include the object
// header. Errors are of type *VerificationError. A valid signature does not authenticate the ref that points to the
// tag, so callers must compare the ref with the Name returned by ParseTag.
func (v *Verifier) VerifyTag(raw []byte) (Signer, error) { return v.verify(splitTag, raw) }

// signedObject is a Git object that has been split into its payload and signature.
type signedObject struct {
	// payload is the data that the signature covers.
	payload []byte
	// signature is the ASCII-armored signature.
	signature []byte
	// signedAt is the committer or tagger time, which the signer controls.
	signedAt time.Time
}

// maxSignatureBytes limits the size of an armored signature. The largest RSA key produces 3 KiB.
const maxSignatureBytes = 64 << 10

func (v *Verifier) verify(split func([]byte) (signedObject, error), raw []byte) (signer Signer, err error) {
	// Malicious data must not crash the agent, even if it triggers a panic in a library.
	defer func() {
		if r := recover(); r != nil {
			signer, err = Signer{}, newVerificationError(ReasonInvalid, "failed to parse signature: library panicked: %v; sign again", r)
		}
	}()
	object, err := split(raw)
	if err != nil {
		return Signer{}, err
	}
	if len(object.signature) > maxSignatureBytes {
		return Signer{}, newVerificationError(ReasonUnsupported,
			"signature of %d bytes exceeds the limit of %d bytes; sign again", len(object.signature), maxSignatureBytes)
	}
	trust, err := v.loadTrustStore()
	if err != nil {
		return Signer{}, err
	}
	now := time.Now()
	switch {
	case bytes.HasPrefix(object.signature, []byte(markerPGP)):
		return trust.verifyOpenPGP(object, v.config.Principals, now)
	case bytes.HasPrefix(object.signature, []byte(markerSSH)):
		return trust.verifySSH(object, v.config.Principals, now)
	}
	return Signer{}, newVerificationError(ReasonUnsupported, "signature starts with %q, which is neither OpenPGP nor SSH; "+
		"sign with gpg.format=openpgp or ssh", firstLine(object.signature))
}

func firstLine(b []byte) string {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	return sanitize.Text(string(line[:min(len(line), 80)]), 80)
}
