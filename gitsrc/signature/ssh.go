package signature

import (
	"bytes"
	"crypto/rsa"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// namespace is what git signs in, so that a signature on a file cannot be taken for one on a commit.
const namespace = "git"

func (t trusted) ssh(object signed, principals []string, now time.Time) (Signer, error) {
	body, err := only(object.signature, "SSH SIGNATURE")
	if err != nil {
		return Signer{}, refuse(Broken, "the SSH signature is malformed: %v; sign anew", err)
	}
	if isSignedWithDSA(body) {
		return Signer{}, refuse(Unsupported, "the SSH signature is made with a DSA key, which is too weak; sign with an ed25519 key")
	}
	sig, err := sshsig.ParseSignature(body)
	if errors.Is(err, sshsig.ErrUnsupportedHashAlgorithm) || errors.Is(err, sshsig.ErrUnsupportedSignatureVersion) {
		return Signer{}, refuse(Unsupported, "the SSH signature is of a kind that is not supported: %v; sign with git", err)
	}
	if err != nil {
		return Signer{}, refuse(Broken, "the SSH signature cannot be read: %v; sign anew", err)
	}
	if err := acceptableSSH(sig); err != nil {
		return Signer{}, err
	}
	signer, err := t.owner(sig.PublicKey, principals, object.at, now)
	if err != nil {
		return Signer{}, err
	}
	if err := sshsig.Verify(bytes.NewReader(object.payload), sig, sig.PublicKey, sig.HashAlgorithm, namespace); err != nil {
		return Signer{}, refuse(Broken, "the signature of %s does not fit: %v; what was signed has been changed (or the key, if it is a FIDO key, was not touched); sign anew", signer, err)
	}
	return signer, nil
}

// acceptableSSH says whether a signature is of a kind that is accepted here, whoever made it.
func acceptableSSH(sig *sshsig.Signature) error {
	if sig.Namespace != namespace {
		return refuse(NotAllowed, "the SSH signature is made for %q and not for git; sign with git", sanitize.Text(sig.Namespace, 80))
	}
	key := sig.PublicKey
	if cert, ok := key.(*ssh.Certificate); ok {
		key = cert.Key
	}
	if err := strong(key, sig.Signature); err != nil {
		return err
	}
	// ssh-keygen refuses what stands behind a signature; the library keeps it for FIDO keys, which have something there.
	if len(sig.Signature.Rest) != 0 && !strings.HasPrefix(key.Type(), "sk-") {
		return refuse(Broken, "there is something behind the SSH signature; sign anew")
	}
	return nil
}

// strong refuses weak keys and weak hashes. The library would take SHA-1 from an RSA key in a certificate.
func strong(key ssh.PublicKey, sig *ssh.Signature) error {
	formats := map[string][]string{
		ssh.KeyAlgoED25519:    {ssh.KeyAlgoED25519},
		ssh.KeyAlgoSKED25519:  {ssh.KeyAlgoSKED25519},
		ssh.KeyAlgoSKECDSA256: {ssh.KeyAlgoSKECDSA256},
		ssh.KeyAlgoECDSA256:   {ssh.KeyAlgoECDSA256},
		ssh.KeyAlgoECDSA384:   {ssh.KeyAlgoECDSA384},
		ssh.KeyAlgoECDSA521:   {ssh.KeyAlgoECDSA521},
		ssh.KeyAlgoRSA:        {ssh.KeyAlgoRSASHA256, ssh.KeyAlgoRSASHA512},
	}[key.Type()]
	if !slices.Contains(formats, sig.Format) {
		return refuse(Unsupported, "the SSH signature is %q by a key %q; sign with an ed25519, ecdsa or rsa key, and not with SHA-1", sanitize.Text(sig.Format, 80), sanitize.Text(key.Type(), 80))
	}
	if public, ok := key.(ssh.CryptoPublicKey); ok {
		if k, ok := public.CryptoPublicKey().(*rsa.PublicKey); ok && k.N.BitLen() < 2048 {
			return refuse(Unsupported, "the SSH key %s has %d bits, which is too weak; sign with an ed25519 key", ssh.FingerprintSHA256(key), k.N.BitLen())
		}
	}
	return nil
}

// owner says whose key this is, and that it was theirs at both times.
func (t trusted) owner(key ssh.PublicKey, principals []string, at, now time.Time) (Signer, error) {
	cert, _ := key.(*ssh.Certificate)
	shown, wire := ssh.FingerprintSHA256(key), key.Marshal()
	if cert != nil {
		shown, wire = ssh.FingerprintSHA256(cert.Key), cert.SignatureKey.Marshal()
	}
	refusal := refuse(UnknownKey, "it is signed by the SSH key %s, which is not in %q; add that key, if its owner may change this node", shown, t.names)
	for _, line := range t.signers {
		if line.authority != (cert != nil) || !bytes.Equal(line.key, wire) {
			continue
		}
		name, err := line.allows(shown, cert, principals, at, now)
		if err == nil {
			return Signer{"ssh", sanitize.Text(name, 200), shown}, nil
		}
		refusal = err
	}
	return Signer{}, refusal
}

// allows returns the principal for whom the line lets the key sign.
func (s allowedSigner) allows(shown string, cert *ssh.Certificate, principals []string, at, now time.Time) (string, error) {
	if s.namespaces != "" && !matchList(namespace, s.namespaces) {
		return "", refuse(NotAllowed, "line %d of the allowed signers has the SSH key %s for the namespaces %q, and not for git; add git there", s.line, shown, s.namespaces)
	}
	names := principals
	if cert != nil {
		names = cert.ValidPrincipals // one for nobody in particular would be one for everybody
	} else if len(names) == 0 {
		names = strings.Split(s.principals, ",") // as git takes it from ssh-keygen -Y find-principals
	}
	name, ok := named(names, s.principals, principals)
	if !ok {
		return "", refuse(NotAllowed, "line %d of the allowed signers has the SSH key %s for %q, of whom principals or the certificate names nobody; add them, if they may change this node", s.line, shown, s.principals)
	}
	// The time in the object is its maker's choice, so an expired key could always choose one that suits it. Now is not.
	for _, t := range []time.Time{at, now} {
		switch {
		case !s.after.IsZero() && t.Before(s.after):
			return "", refuse(NotYetValid, "the SSH key %s of %s is valid from %s, and was asked for %s; sign anew then", shown, name, date(s.after), date(t))
		case !s.before.IsZero() && !t.Before(s.before):
			return "", refuse(Expired, "the SSH key %s of %s was valid until %s, and was asked for %s; sign anew with another key", shown, name, date(s.before), date(t))
		}
		if cert != nil {
			if err := checkCertificate(cert, name, t); err != nil {
				return "", err
			}
		}
	}
	return name, nil
}
