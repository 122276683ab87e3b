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

// maxAhead is how far a signature's time may be ahead of this node's clock.
const maxAhead = 24 * time.Hour

func (t trusted) openPGP(object signed, principals []string, now time.Time) (Signer, error) {
	body, err := only(object.signature, "PGP SIGNATURE")
	if err != nil {
		return Signer{}, refuse(Broken, "the OpenPGP signature is malformed: %v; sign anew", err)
	}
	sig, err := onePacket(body)
	if err != nil {
		return Signer{}, err
	}
	if err := acceptable(sig, now); err != nil {
		return Signer{}, err
	}
	id := *sig.IssuerKeyId
	refusal := refuse(UnknownKey, "it is signed by the OpenPGP key %s, which is not in %q; add that key, if its owner may change this node", keyID(id), t.names)
	for _, k := range t.keys {
		if !slices.Contains(k.ids, id) {
			continue
		}
		signer, err := t.by(k, sig, object.payload, principals, now)
		if err == nil {
			return signer, nil
		}
		refusal = err
	}
	return Signer{}, refusal
}

func onePacket(body []byte) (*packet.Signature, error) {
	reader := bytes.NewReader(body)
	p, err := packet.Read(reader)
	if _, ok := errors.AsType[pgperrors.UnsupportedError](err); ok {
		return nil, refuse(Unsupported, "the OpenPGP signature is of a kind that is not supported: %v; sign with RSA, ECDSA or EdDSA and SHA-256 or SHA-512", err)
	}
	if err != nil {
		return nil, refuse(Broken, "the OpenPGP signature cannot be read: %v; sign anew", err)
	}
	sig, ok := p.(*packet.Signature)
	switch {
	case !ok:
		return nil, refuse(Broken, "the OpenPGP signature is none, but a %T; sign anew", p)
	case reader.Len() != 0:
		return nil, refuse(Broken, "there is something behind the OpenPGP signature; sign anew, with one key")
	case sig.IssuerKeyId == nil:
		return nil, refuse(Broken, "the OpenPGP signature does not say by which key it is; sign anew")
	}
	return sig, nil
}

// acceptable says whether a signature is of a kind that is accepted here, whoever made it.
func acceptable(sig *packet.Signature, now time.Time) error {
	hashes := []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512}
	algorithms := []packet.PublicKeyAlgorithm{packet.PubKeyAlgoRSA, packet.PubKeyAlgoECDSA, packet.PubKeyAlgoEdDSA}
	switch {
	case sig.Version != 4 || sig.SigType != packet.SigTypeBinary:
		return refuse(Unsupported, "the OpenPGP signature has version %d and type %#02x; sign with git, and without textmode in gpg.conf", sig.Version, sig.SigType)
	case !slices.Contains(hashes, sig.Hash):
		return refuse(Unsupported, "the OpenPGP signature is made with %v; sign with SHA-256 or SHA-512 (digest-algo in gpg.conf)", sig.Hash)
	case !slices.Contains(algorithms, sig.PubKeyAlgo):
		return refuse(Unsupported, "the OpenPGP signature is of algorithm %d; sign with a key of RSA, ECDSA or EdDSA", sig.PubKeyAlgo)
	case slices.ContainsFunc(sig.Notations, func(n *packet.Notation) bool { return n.IsCritical }):
		return refuse(Unsupported, "the OpenPGP signature has a critical notation, which is not understood; sign without it (sig-notation in gpg.conf)")
	case sig.CreationTime.After(now.Add(maxAhead)):
		return refuse(NotYetValid, "the signature is dated %s, which is ahead of this node's clock; set the clock of whoever is wrong", date(sig.CreationTime))
	case sig.SigLifetimeSecs != nil && *sig.SigLifetimeSecs != 0 && sig.SigExpired(later(now, sig.CreationTime)):
		return refuse(Expired, "the signature has expired; sign anew")
	}
	return nil
}

func date(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// by says whether k made the signature, and is valid.
func (t trusted) by(k key, sig *packet.Signature, payload []byte, principals []string, now time.Time) (Signer, error) {
	entity, err := k.entity()
	if err != nil {
		return Signer{}, refuse(Keys, "key %s cannot be read: %v; export it anew", k.primary, err)
	}
	now = later(now, sig.CreationTime)
	signing, err := t.valid(entity, *sig.IssuerKeyId, sig.CreationTime, now)
	if err != nil {
		return Signer{}, err
	}
	hash := sig.Hash.New()
	hash.Write(payload)
	if err := signing.VerifySignature(hash, sig); err != nil {
		return Signer{}, refuse(Broken, "the signature does not fit: %v; what key %s signed has been changed; sign anew", err, k.primary)
	}
	name, emails := identities(entity, now)
	if len(principals) > 0 && !slices.ContainsFunc(principals, func(p string) bool {
		return strings.EqualFold(p, k.primary) || slices.ContainsFunc(emails, func(e string) bool { return strings.EqualFold(p, e) })
	}) {
		return Signer{}, refuse(NotAllowed, "it is signed by %s (OpenPGP key %s), whom principals does not name; add the fingerprint there, if they may change this node", name, k.primary)
	}
	return Signer{"openpgp", name, k.primary}, nil
}

// valid returns the key or subkey of that id if it may sign. That it is valid now, by what its owner says now, and was there when the signature
// was made, is all that can be asked: gpg puts the self-signature of a key that is prolonged in the place of the one before, so that how long it
// was valid then is not known any more. Now is never before made, so a key that has not expired now had not expired then.
func (t trusted) valid(entity *openpgp.Entity, id uint64, made, now time.Time) (*packet.PublicKey, error) {
	primary := fmt.Sprintf("%X", entity.PrimaryKey.Fingerprint)
	for _, k := range (openpgp.EntityList{entity}).KeysById(id) {
		fingerprint := fmt.Sprintf("%X", k.PublicKey.Fingerprint)
		if t.isRevoked(primary) || t.isRevoked(fingerprint) {
			return nil, refuse(Revoked, "the OpenPGP key %s has been revoked; sign anew with another key", fingerprint)
		}
		if made.Before(k.PublicKey.CreationTime) || made.Before(entity.PrimaryKey.CreationTime) {
			return nil, refuse(NotYetValid, "the signature is dated %s, before its OpenPGP key %s was made; set the signer's clock and sign anew", date(made), fingerprint)
		}
	}
	_, err := entity.VerifyPrimaryKey(now, nil)
	prolong := "gpg --quick-set-expire " + primary + " 1y"
	for _, sub := range entity.Subkeys {
		if err == nil && sub.PublicKey.KeyId == id {
			_, err = sub.Verify(now, nil)
			prolong += fmt.Sprintf(" %X", sub.PublicKey.Fingerprint) // without it the primary key alone is prolonged (gpg(1))
		}
	}
	switch {
	case errors.Is(err, pgperrors.ErrKeyExpired):
		return nil, refuse(Expired, "the OpenPGP key %s of %s has expired; have it prolonged (%s) and exported anew, or sign anew with another", keyID(id), primary, prolong)
	case errors.Is(err, pgperrors.ErrKeyRevoked):
		return nil, refuse(Revoked, "the OpenPGP key %s has been revoked; sign anew with another key", primary)
	case err != nil:
		return nil, refuse(NotAllowed, "the OpenPGP key %s has no valid self-signature: %v; export it anew", primary, err)
	}
	signing, ok := entity.SigningKeyById(now, id, nil)
	if !ok {
		return nil, refuse(NotAllowed, "the OpenPGP key %s of %s is too weak, or not made for signing; sign anew with another", keyID(id), primary)
	}
	return signing.PublicKey, nil
}

func keyID(id uint64) string { return fmt.Sprintf("%016X", id) }

// isRevoked asks all keyrings: one may hold the key as it was, and another its revocation.
func (t trusted) isRevoked(fingerprint string) bool {
	return slices.ContainsFunc(t.keys, func(k key) bool { return k.revoked[fingerprint] })
}

// identities returns the user id to show, and the e-mail addresses that the key itself claims.
func identities(entity *openpgp.Entity, now time.Time) (name string, emails []string) {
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
