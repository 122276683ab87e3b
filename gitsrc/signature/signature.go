// Package signature says who signed a commit or tag, if it is somebody this node trusts.
//
// A Verifier reads Git objects as they are stored, byte for byte, and finds in them what git finds; where git is lenient about an object's form, it
// refuses. It trusts the keys of files on the node and nothing else: no keyserver, no agent, no web of trust. It accepts a subset of what git
// verify-commit and verify-tag accept with the same keys. Stricter than git on purpose:
//
//   - A key has to be valid now, not only at the time that the object gives, which is the signer's own to choose: who has an expired key could choose
//     one in its lifetime. git asks gpg about now, and ssh-keygen about the committer's time only; here an SSH key has to be valid at both.
//   - A revocation in any trust file counts, whoever signed it and whatever it gives as the reason.
//   - One signature, of one packet, over the bytes as they are (OpenPGP type 0x00); not two, and nothing behind it.
//   - SHA-256, -384 or -512; RSA from 2048 bits, ECDSA, EdDSA, and FIDO keys that were touched. No SHA-1, no DSA.
//   - The whole of every trust file has to be understood, and none may be writable by others: else nobody is trusted.
package signature

import (
	"bytes"
	"fmt"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Signer is who signed, with a key that this node trusts.
type Signer struct {
	Kind string // "openpgp" or "ssh"
	Name string // principal or user id, cleaned for logs
	Key  string // fingerprint: "SHA256:…" of an SSH key (a certificate's own key), 40 hexadecimal digits of an OpenPGP primary key
}

func (s Signer) String() string { return fmt.Sprintf("%s (%s %s)", s.Name, s.Kind, s.Key) }

// Verifier knows whose signatures count. Safe for concurrent use.
type Verifier struct {
	config Config
	mu     sync.Mutex
	files  map[string]*trustFile // by path: as they were read last
}

// New returns a Verifier of c, which should be valid. It reads the files at each use, so that a removed key no longer counts.
func New(c Config) *Verifier { return &Verifier{config: c, files: map[string]*trustFile{}} }

// Ready returns an error if nobody can be trusted yet, such as a missing file.
func (v *Verifier) Ready() error {
	_, err := v.trust()
	return err
}

// Commit says who signed a commit object, given its content without the object's header. The error is a *Refusal.
func (v *Verifier) Commit(raw []byte) (Signer, error) { return v.verify(splitCommit, raw) }

// Tag says who signed an annotated tag of a commit, given its content without the object's header. The error is a *Refusal. That the tag is valid
// says nothing about the ref it was found at: compare ParseTag's Name with that.
func (v *Verifier) Tag(raw []byte) (Signer, error) { return v.verify(splitTag, raw) }

// signed is an object taken apart.
type signed struct {
	payload   []byte    // what the signature is over
	signature []byte    // armored
	at        time.Time // committer's or tagger's: the signer's own claim
}

// maxSignature is in bytes, armored. The largest RSA key makes 3 KiB.
const maxSignature = 64 << 10

func (v *Verifier) verify(split func([]byte) (signed, error), raw []byte) (signer Signer, err error) {
	// Hostile data must not stop the agent, whatever it finds in a library.
	defer func() {
		if r := recover(); r != nil {
			signer, err = Signer{}, refuse(Broken, "the signature cannot be read: the library panicked on it: %v; sign anew", r)
		}
	}()
	object, err := split(raw)
	if err != nil {
		return Signer{}, err
	}
	if len(object.signature) > maxSignature {
		return Signer{}, refuse(Unsupported, "the signature has %d bytes, more than the %d that are read; sign anew", len(object.signature), maxSignature)
	}
	trust, err := v.trust()
	if err != nil {
		return Signer{}, err
	}
	now := time.Now()
	switch {
	case bytes.HasPrefix(object.signature, []byte(markerPGP)):
		return trust.openPGP(object, v.config.Principals, now)
	case bytes.HasPrefix(object.signature, []byte(markerSSH)):
		return trust.ssh(object, v.config.Principals, now)
	}
	return Signer{}, refuse(Unsupported, "the signature begins with %q, which is neither OpenPGP nor SSH; sign with gpg.format=openpgp or ssh", firstLine(object.signature))
}

func firstLine(b []byte) string {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	return sanitize.Text(string(line[:min(len(line), 80)]), 80)
}
