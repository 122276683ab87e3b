package signature

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	openpgp "github.com/ProtonMail/go-crypto/openpgp/v2"

	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// maxClockSkew is how far the time of a signature may be ahead of this node's clock.
const maxClockSkew = 24 * time.Hour

// verifyOpenPGP verifies the OpenPGP signature of an object and returns the signer.
func (t trustStore) verifyOpenPGP(object signedObject, principals []string, now time.Time) (Signer, error) {
	body, err := decodeSingleBlock(object.signature, "PGP SIGNATURE")
	if err != nil {
		return Signer{}, newVerificationError(ReasonInvalid, "malformed OpenPGP signature: %v; sign again", err)
	}
	sig, err := parseSignaturePacket(body)
	if err != nil {
		return Signer{}, err
	}
	if err := checkOpenPGPPolicy(sig, now); err != nil {
		return Signer{}, err
	}
	id := *sig.IssuerKeyId
	refusal := newVerificationError(ReasonUnknownKey, "signed by OpenPGP key %s, which is not in %q; "+
		"add the key if its owner is authorized to change this node", formatKeyID(id), t.fileNames)
	for _, k := range t.keys {
		if !slices.Contains(k.ids, id) {
			continue
		}
		signer, err := t.verifyWithKey(k, sig, object.payload, principals, now)
		if err == nil {
			return signer, nil
		}
		refusal = err
	}
	return Signer{}, refusal
}

func parseSignaturePacket(body []byte) (*packet.Signature, error) {
	reader := bytes.NewReader(body)
	p, err := packet.Read(reader)
	if _, ok := errors.AsType[pgperrors.UnsupportedError](err); ok {
		return nil, newVerificationError(ReasonUnsupported, "unsupported OpenPGP signature: %v; "+
			"sign with RSA, ECDSA or EdDSA and SHA-256 or SHA-512", err)
	}
	if err != nil {
		return nil, newVerificationError(ReasonInvalid, "failed to parse OpenPGP signature: %v; sign again", err)
	}
	sig, ok := p.(*packet.Signature)
	switch {
	case !ok:
		return nil, newVerificationError(ReasonInvalid, "expected an OpenPGP signature packet, got %T; sign again", p)
	case reader.Len() != 0:
		return nil, newVerificationError(ReasonInvalid, "trailing data after the OpenPGP signature; sign again with a single key")
	case sig.IssuerKeyId == nil:
		return nil, newVerificationError(ReasonInvalid, "OpenPGP signature has no issuer key ID; sign again")
	}
	return sig, nil
}

// checkOpenPGPPolicy checks the type, algorithms and validity period of a signature, regardless of its signer.
func checkOpenPGPPolicy(sig *packet.Signature, now time.Time) error {
	hashes := []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512}
	algorithms := []packet.PublicKeyAlgorithm{packet.PubKeyAlgoRSA, packet.PubKeyAlgoECDSA, packet.PubKeyAlgoEdDSA}
	hasLifetime := sig.SigLifetimeSecs != nil && *sig.SigLifetimeSecs != 0
	switch {
	case sig.Version != 4 || sig.SigType != packet.SigTypeBinary:
		return newVerificationError(ReasonUnsupported, "unsupported OpenPGP signature with version %d and type %#02x; "+
			"sign with Git and remove textmode from gpg.conf", sig.Version, sig.SigType)
	case !slices.Contains(hashes, sig.Hash):
		return newVerificationError(ReasonUnsupported, "OpenPGP signature uses unsupported hash %v; "+
			"sign with SHA-256 or SHA-512 (digest-algo in gpg.conf)", sig.Hash)
	case !slices.Contains(algorithms, sig.PubKeyAlgo):
		return newVerificationError(ReasonUnsupported, "OpenPGP signature uses unsupported algorithm %d; "+
			"sign with an RSA, ECDSA or EdDSA key", sig.PubKeyAlgo)
	case slices.ContainsFunc(sig.Notations, func(n *packet.Notation) bool { return n.IsCritical }):
		return newVerificationError(ReasonUnsupported, "OpenPGP signature has an unsupported critical notation; "+
			"sign without it (sig-notation in gpg.conf)")
	case sig.CreationTime.After(now.Add(maxClockSkew)):
		return newVerificationError(ReasonNotYetValid, "signature time %s is in the future; "+
			"check the clocks of the signer and of this node", formatTime(sig.CreationTime))
	case hasLifetime && sig.SigExpired(maxTime(now, sig.CreationTime)):
		return newVerificationError(ReasonExpired, "signature has expired; sign again")
	}
	return nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func maxTime(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// verifyWithKey verifies that k made the signature, is valid, and belongs to an allowed principal.
func (t trustStore) verifyWithKey(k pgpKey, sig *packet.Signature, payload []byte, principals []string, now time.Time) (Signer, error) {
	entity, err := k.parseEntity()
	if err != nil {
		return Signer{}, newVerificationError(ReasonTrustUnavailable, "failed to parse key %s: %v; export it again", k.fingerprint, err)
	}
	now = maxTime(now, sig.CreationTime)
	signingKey, err := t.findSigningKey(entity, *sig.IssuerKeyId, sig.CreationTime, now)
	if err != nil {
		return Signer{}, err
	}
	hash := sig.Hash.New()
	hash.Write(payload)
	if err := signingKey.VerifySignature(hash, sig); err != nil {
		return Signer{}, newVerificationError(ReasonInvalid, "signature does not match: %v; "+
			"the content was modified after key %s signed it; sign again", err, k.fingerprint)
	}
	name, emails := keyIdentities(entity, now)
	matchesKey := func(principal string) bool {
		matchesEmail := func(email string) bool { return strings.EqualFold(principal, email) }
		return strings.EqualFold(principal, k.fingerprint) || slices.ContainsFunc(emails, matchesEmail)
	}
	if len(principals) > 0 && !slices.ContainsFunc(principals, matchesKey) {
		return Signer{}, newVerificationError(ReasonNotAllowed, "signed by %s (OpenPGP key %s), "+
			"who is not listed in principals; add the fingerprint if the signer is authorized to change this node", name, k.fingerprint)
	}
	return Signer{"openpgp", name, k.fingerprint}, nil
}

// findSigningKey returns the key or subkey with the given ID if it may sign. It can check only that the key is valid
// now and existed at signedAt: when a key is extended, gpg replaces its self-signature, so the earlier expiry date is
// lost. Because now is never before signedAt, a key that has not expired now had not expired then.
func (t trustStore) findSigningKey(entity *openpgp.Entity, id uint64, signedAt, now time.Time) (*packet.PublicKey, error) {
	primary := fmt.Sprintf("%X", entity.PrimaryKey.Fingerprint)
	for _, k := range (openpgp.EntityList{entity}).KeysById(id) {
		fingerprint := fmt.Sprintf("%X", k.PublicKey.Fingerprint)
		if t.isRevoked(primary) || t.isRevoked(fingerprint) {
			return nil, newVerificationError(ReasonRevoked, "OpenPGP key %s has been revoked; sign again with a different key", fingerprint)
		}
		if signedAt.Before(k.PublicKey.CreationTime) || signedAt.Before(entity.PrimaryKey.CreationTime) {
			return nil, newVerificationError(ReasonNotYetValid, "signature time %s is before the creation of OpenPGP key %s; "+
				"correct the signer's clock and sign again", formatTime(signedAt), fingerprint)
		}
	}
	_, err := entity.VerifyPrimaryKey(now, nil)
	extendCommand := "gpg --quick-set-expire " + primary + " 1y"
	for _, sub := range entity.Subkeys {
		if err == nil && sub.PublicKey.KeyId == id {
			_, err = sub.Verify(now, nil)
			// Without the subkey fingerprint, gpg extends only the primary key (gpg(1)).
			extendCommand += fmt.Sprintf(" %X", sub.PublicKey.Fingerprint)
		}
	}
	switch {
	case errors.Is(err, pgperrors.ErrKeyExpired):
		return nil, newVerificationError(ReasonExpired, "OpenPGP key %s of %s has expired; "+
			"extend it (%s) and export it again, or sign with a different key", formatKeyID(id), primary, extendCommand)
	case errors.Is(err, pgperrors.ErrKeyRevoked):
		return nil, newVerificationError(ReasonRevoked, "OpenPGP key %s has been revoked; sign again with a different key", primary)
	case err != nil:
		return nil, newVerificationError(ReasonNotAllowed, "OpenPGP key %s has no valid self-signature: %v; export it again", primary, err)
	}
	signing, ok := entity.SigningKeyById(now, id, nil)
	if !ok {
		return nil, newVerificationError(ReasonNotAllowed, "OpenPGP key %s of %s is too weak or is not a signing key; "+
			"sign again with a different key", formatKeyID(id), primary)
	}
	return signing.PublicKey, nil
}

func formatKeyID(id uint64) string { return fmt.Sprintf("%016X", id) }

// isRevoked reports whether any keyring revokes the key. One keyring may hold an old copy of a key and another its
// revocation.
func (t trustStore) isRevoked(fingerprint string) bool {
	return slices.ContainsFunc(t.keys, func(k pgpKey) bool { return k.revoked[fingerprint] })
}

// keyIdentities returns the user ID to display and the self-certified email addresses of a key.
func keyIdentities(entity *openpgp.Entity, now time.Time) (name string, emails []string) {
	if _, identity := entity.PrimaryIdentity(now, nil); identity != nil {
		name = sanitize.Text(identity.Name, 200)
	}
	for _, identity := range entity.Identities {
		if _, err := identity.Verify(now, nil); err == nil && identity.UserId.Email != "" {
			emails = append(emails, identity.UserId.Email)
		}
	}
	return name, emails
}
